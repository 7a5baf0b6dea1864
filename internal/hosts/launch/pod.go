package launch

import "github.com/requorum/requorum/internal/hosts/staticpod"

// AddPod adds how a static pod starts etcd. The pod must have a container that runs etcd.
func (o *Forecast) AddPod(p staticpod.Pod, manifest string, nameDir DirNamer) {
	c := p.Etcd()
	args, env, complete := c.EtcdCommand()
	o.addCommand(args, env, Origin{
		From: "manifest " + manifest, Complete: complete, Prepared: len(p.Spec.InitContainers) > 0,
		HostPath: func(path string) string { return p.HostPath(c, path) },
	}, nameDir)

	o.Version = versionOfImage(c.Image)
	o.Owner = p.Owner(c)
}
