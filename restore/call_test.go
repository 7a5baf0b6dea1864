package restore

// restorationOf returns a restoration with an empty request.
func restorationOf(o *Options) *restoration { return newRestoration(o, intent{}) }
