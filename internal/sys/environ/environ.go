// Package environ separates the environment variables that are requorum's own from those that etcd may inherit.
//
// A variable is marked as requorum's own by a second variable, so that child processes know that too.
package environ

import (
	"os"
	"slices"
	"strings"
)

// markPrefix and the name of a variable form its mark. The value of a mark is the file of the variable, or is empty.
const markPrefix = "REQUORUM_OWN_"

// alwaysOwn are the variables that no member gets, wherever they come from. The names are in upper case.
var alwaysOwn = []string{
	// etcd would send the requests of its HTTP gateway and of its peers there. kubeadm copies them into manifests.
	"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY",

	"AWS_ACCESS_KEY_ID", "AWS_ACCESS_KEY", "AWS_SECRET_ACCESS_KEY", "AWS_SECRET_KEY", "AWS_SESSION_TOKEN",
	"AWS_CONTAINER_AUTHORIZATION_TOKEN",
	"AZURE_STORAGE_KEY", "AZURE_CLIENT_SECRET", "AZURE_CLIENT_CERTIFICATE_PASSWORD", "AZURE_PASSWORD",

	// systemd listens to requorum's service there.
	"NOTIFY_SOCKET",
}

// Load sets a variable that was read from requorum's own file.
func Load(name, value, file string) {
	// This fails only for a value with a zero byte, which systemd refuses, too.
	if os.Setenv(name, value) == nil {
		_ = os.Setenv(markPrefix+name, file)
	}
}

// FileOf returns the file from which a variable was loaded, or "".
func FileOf(name string) string { return os.Getenv(markPrefix + name) }

// Withhold marks each variable whose value is the secret.
func Withhold(secret string) {
	for _, assignment := range os.Environ() {
		name, value, _ := strings.Cut(assignment, "=")
		if secret != "" && value == secret {
			_ = os.Setenv(markPrefix+name, FileOf(name)) // both come from the environment, so they are valid
		}
	}
}

// ForMembers returns the environment for etcd and for the commands of a member, in the form of [os.Environ]. It lacks
// proxies, the credentials of stores, and what was passed to [Load] or [Withhold].
func ForMembers() []string {
	return slices.DeleteFunc(os.Environ(), func(assignment string) bool {
		name, _, _ := strings.Cut(assignment, "=")
		if strings.HasPrefix(name, markPrefix) || slices.Contains(alwaysOwn, strings.ToUpper(name)) {
			return true
		}

		_, isMarked := os.LookupEnv(markPrefix + name)
		return isMarked && !isForMembers(name)
	})
}

// isForMembers reports whether a variable tells a command where programs are, or is a setting of etcd. requorum's file
// is the only way to give these to the service.
func isForMembers(name string) bool {
	isSetting := strings.HasPrefix(name, "ETCD_") || strings.HasPrefix(name, "DOCKER_")
	if isSetting {
		return !strings.Contains(name, "PASSWORD")
	}
	return slices.Contains([]string{"PATH", "HOME", "CONTAINER_HOST", "KUBECONFIG", "XDG_RUNTIME_DIR"}, name)
}
