#!/bin/sh
# manifests.sh HELM DIR writes the manifests of deploy/kubernetes that come from the chart.
set -eu
here=$(dirname "$0")
for name in configuration deployment networkpolicy cronjob; do
	schedule=
	[ $name != cronjob ] || schedule='*/15 * * * *'
	text=$("$1" template requorum "$here/requorum" -n requorum -f "$here/manifests.yaml" --set-literal "cronJob=$schedule" \
		--show-only templates/$name.yaml)
	{
		echo "# Written by make manifests, from deploy/helm."
		printf '%s\n' "$text" | sed -E '1d; /^# Source:/d; /^$/d; /^ +(helm.sh.chart|app.kubernetes.io.(instance|managed-by)):/d'
	} >"$2/$name.yaml"
done
