package restore

import "slices"

// dockerFormat is the format of a plan with a member in a container. Earlier programs would neither stop the container
// nor allow its starts again.
const dockerFormat = lockFormat + 1

// newestFormat is the highest format of a plan that this program can carry out.
const newestFormat = dockerFormat

// formatFor returns the lowest format that a plan with these members can have.
func formatFor(members []Member) int {
	if slices.ContainsFunc(members, func(m Member) bool { return m.Service.Docker != "" }) {
		return dockerFormat
	}
	return PlanFormat
}
