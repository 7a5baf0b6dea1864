clusters:
	dcs: 1
