package hostapi

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"
)

// A SavedPlan is the plan of a run as hosts receive and keep it. A host reads only the head, and passes the JSON on
// unchanged. So setting a field of the head does not change a plan from [SavePlan] or from JSON.
type SavedPlan struct {
	PlanHead
	text []byte
}

// A PlanHead has the fields of a plan that a host reads.
type PlanHead struct {
	Run       string    `json:"run"`
	Of        string    `json:"of,omitempty"` // with a rollback: the run that it undoes
	Started   time.Time `json:"started"`
	Abandoned bool      `json:"abandoned,omitempty"` // a rollback of the run has begun
	Replace   *struct{} `json:"replace,omitempty"`   // set if the run replaces one member
}

// SavePlan encodes a plan, whose JSON must have the fields of [PlanHead].
func SavePlan(plan any) (*SavedPlan, error) {
	text, err := json.Marshal(plan)
	if err != nil {
		return nil, fmt.Errorf("encode the plan: %w", err)
	}

	saved := new(SavedPlan)
	return saved, saved.UnmarshalJSON(text)
}

// Decode stores the whole plan in the value that plan points to.
func (p SavedPlan) Decode(plan any) error {
	text, err := p.MarshalJSON()
	if err != nil {
		return err
	}
	return json.Unmarshal(text, plan)
}

// MarshalJSON implements [json.Marshaler].
func (p SavedPlan) MarshalJSON() ([]byte, error) {
	if p.text == nil {
		return json.Marshal(p.PlanHead)
	}
	return p.text, nil
}

// UnmarshalJSON implements [json.Unmarshaler].
func (p *SavedPlan) UnmarshalJSON(text []byte) error {
	*p = SavedPlan{text: slices.Clone(text)}
	return json.Unmarshal(text, &p.PlanHead)
}
