package restore

// parts do the work of one call. Each uses only those before it.
type parts struct {
	*call
	spool    *spool
	fleet    *fleet
	archive  *archive
	roster   *roster
	disks    *diskReader
	gatherer *gatherer
	sources  *sourceFinder
	preparer *preparer
	planner  *planner
}

func newParts(c *call) *parts {
	p := &parts{call: c}
	p.spool = &spool{call: c}
	p.fleet = &fleet{call: c}
	p.archive = &archive{call: c, spool: p.spool}
	p.roster = &roster{call: c, fleet: p.fleet, archive: p.archive}
	p.disks = &diskReader{call: c, spool: p.spool, fleet: p.fleet}
	p.gatherer = &gatherer{call: c, fleet: p.fleet, archive: p.archive, disks: p.disks}
	p.sources = &sourceFinder{call: c, spool: p.spool, archive: p.archive, disks: p.disks, gatherer: p.gatherer}
	p.preparer = &preparer{call: c, spool: p.spool, roster: p.roster}
	p.planner = &planner{call: c, spool: p.spool, fleet: p.fleet, archive: p.archive, roster: p.roster, disks: p.disks,
		gatherer: p.gatherer, sources: p.sources, preparer: p.preparer,
		stepsOf: func(plan *Plan) []Step { return c.planSteps(plan.kind()) }}
	return p
}

// A restoration finds out which run a command means: a new one, or one that the hosts remember. An [execution] then
// takes its steps.
type restoration struct{ *parts }

func (r *Restorer) begin() *restoration {
	begun := newRestoration(&r.Options)
	begun.asked = r.Now()
	return begun
}

func newRestoration(o *Options) *restoration {
	return &restoration{newParts(newCall(o))}
}

// with returns a restoration for a changed copy of the call.
func (r *restoration) with(change func(*call)) *restoration {
	c := *r.call
	change(&c)
	return &restoration{newParts(&c)}
}

// on returns a restoration that touches only the named members.
func (r *restoration) on(names ...string) *restoration {
	return r.with(func(c *call) {
		c.without = nil
		for _, m := range except(c.Members, names) {
			c.without = append(c.without, m.Name)
		}
	})
}
