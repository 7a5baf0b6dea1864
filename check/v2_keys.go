package check

import "context"

// V2Problem describes a cluster for which [Target.HasV2Keys] is true.
const V2Problem = "etcd has keys of API v2, which no backup contains and no restore brings back"

// V2Advice is the remedy for [V2Problem].
const V2Advice = "move their clients to API v3, and delete the v2 keys"

// HasV2Keys reports whether the running cluster lists keys of etcd's API v2.
func (t Target) HasV2Keys(ctx context.Context) bool {
	if t.HasNoEndpoints {
		return false
	}
	client, err := t.Connect(nil)
	if err != nil { // the check of the members reports it
		return false
	}
	defer client.Close()
	return client.HasV2Keys(ctx)
}
