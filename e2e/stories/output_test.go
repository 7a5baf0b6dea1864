package stories

import (
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// This file reads the JSON of the commands, without requorum's types.

// An output has the fields of all commands that the judges and the operator read.
type output struct {
	Error failure `json:"error,omitzero"`

	Run    string   `json:"run,omitzero"` // of restore and rollback
	Effect *effect  `json:"effect,omitzero"`
	RPO    *float64 `json:"rpo_seconds,omitzero"`

	Undo string `json:"undo,omitzero"` // of restore-keys
	Keys []struct {
		Key   string `json:"key"`
		Value string `json:"value,omitzero"`
	} `json:"keys,omitzero"` // of get

	Problems []problem `json:"problems,omitempty"` // of check and repair
	Causes   []struct {
		Remedy    *choice  `json:"remedy,omitzero"`
		Otherwise []choice `json:"otherwise,omitzero"`
	} `json:"causes,omitempty"`
	Steps []struct {
		Code   int    `json:"code"`
		Result output `json:"result,omitzero"`
	} `json:"steps,omitempty"`
}

type failure struct {
	Code    int      `json:"code"`
	Rules   []string `json:"rules,omitzero"`
	Choices []choice `json:"choices,omitzero"`
	Checks  []struct {
		Name   string `json:"name"`
		Member string `json:"member"`
	} `json:"checks,omitzero"`
}

type problem struct {
	Name     string   `json:"name"`
	Severity string   `json:"severity"`
	What     string   `json:"what"` // for the transcript
	Choices  []choice `json:"choices,omitzero"`
	IsRemedy bool     `json:"repair_runs_first_choice,omitzero"`
}

type choice struct {
	If      string `json:"if,omitzero"`
	First   string `json:"first,omitzero"`
	Command struct {
		Line string `json:"line"`
	} `json:"command"`
}

// An effect is the loss that a restore reports. Of its texts, it only counts whether they are empty.
type effect struct {
	difference
	Unknown   string `json:"unknown,omitzero"`
	Later     string `json:"later,omitzero"`
	Doubt     string `json:"doubt,omitzero"`
	LostAfter int64  `json:"lost_after_revision,omitzero"`
	UntilStop bool   `json:"undoes_writes_until_stop,omitzero"`
	AfterPlan string `json:"written_after_plan,omitzero"`
}

type difference struct {
	Removed  int  `json:"removed_keys,omitzero"`
	Reset    int  `json:"reset_keys,omitzero"`
	Returned int  `json:"returned_keys,omitzero"`
	Users    int  `json:"changed_users,omitzero"`
	Roles    int  `json:"changed_roles,omitzero"`
	Switched bool `json:"switches_authentication,omitzero"`
}

// deniesLoss reports whether an effect claims that no write from before the plan is lost. e can be nil.
func (e *effect) deniesLoss() bool {
	return e != nil && *e == effect{UntilStop: e.UntilStop, AfterPlan: e.AfterPlan}
}

// decode adds all JSON documents of a text to v. It skips values of other types, because commands share field names.
func decode(text string, v any) error {
	for documents := json.NewDecoder(strings.NewReader(text)); ; {
		err := documents.Decode(v)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if _, isOtherType := errors.AsType[*json.UnmarshalTypeError](err); err != nil && !isOtherType {
			return err
		}
	}
}

// query runs a command that only reads, and decodes its output into v. The command is not a part of the story.
func (s *site) query(v any, args ...string) {
	args = slices.Concat([]string{program}, args, asJSON)
	s.must(decode(command.Run(s.t, command.Options{Dir: s.home}, args...).Stdout, v))
}

var asJSON = words("-o json")

// storedKeys returns the keys that get prints for a value of --at.
func (s *site) storedKeys(at string) state {
	var got output
	s.query(&got, "get", "dcs", "/", "--prefix", "--at", at)
	keys := state{}
	for _, k := range got.Keys {
		keys[k.Key] = k.Value
	}
	return keys
}

// report returns the output of a restore, or of the last restore in a repair.
func (o output) report() output {
	for _, step := range slices.Backward(o.Steps) {
		if step.Result.Effect != nil {
			return step.Result
		}
	}
	return o
}

// failure returns the error of a command, or of the last step of a repair.
func (o output) failure() failure {
	if o.Error.Code == 0 && len(o.Steps) > 0 {
		return o.Steps[len(o.Steps)-1].Result.Error
	}
	return o.Error
}

// choices returns what the output offers, as the text does: repair stands for the commands that it would run.
func (o output) choices() (all []choice) {
	if f := o.failure(); f.Code != 0 {
		return f.Choices
	}
	for _, c := range o.Causes {
		if c.Remedy != nil {
			all = append(all, *c.Remedy)
		}
		all = append(all, c.Otherwise...)
	}
	if len(o.Causes) > 0 {
		return all
	}
	for _, p := range o.Problems {
		for i, c := range p.Choices {
			if i == 0 && p.IsRemedy {
				c.First, c.Command.Line = "", "requorum repair dcs"
			}
			all = append(all, c)
		}
	}
	return all
}

func (o output) hasProblem(name string) bool {
	return slices.ContainsFunc(o.Problems, func(p problem) bool { return p.Name == name })
}

// isRefusedBy reports whether one of these rules has refused the command.
func (o output) isRefusedBy(rules ...string) bool {
	return slices.ContainsFunc(o.failure().Rules, func(rule string) bool { return slices.Contains(rules, rule) })
}

// argsOf returns the arguments of a command line without -c and -o, or nil if it does not run requorum.
func argsOf(line string) []string {
	args := command.Split(line)
	if len(args) < 2 || !strings.HasPrefix(filepath.Base(args[0]), "requorum") {
		return nil
	}
	for _, flag := range words("-c -o") {
		if i := slices.Index(args, flag); i >= 0 {
			args = slices.Delete(args, i, i+2)
		}
	}
	return args[1:]
}
