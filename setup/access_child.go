package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"

	"github.com/requorum/requorum/storage"
)

// childVariable has the request of a child process.
const childVariable = "REQUORUM_TRY_ACCESS"

// An accessError is the error of a step in a child process.
type accessError struct {
	Text     string
	IsDenied bool
}

func (e *accessError) Error() string { return e.Text }

// RunAccessChild must be called at the beginning of main. In a child process it takes a step and reports true, and main
// must then return.
func RunAccessChild() (isChild bool) {
	var r accessRequest
	if json.Unmarshal([]byte(os.Getenv(childVariable)), &r) != nil {
		return false
	}

	var reply *accessError
	if err := r.perform(context.Background()); err != nil {
		isReadOnly := errors.Is(err, syscall.EROFS) // no other owner would help
		reply = &accessError{Text: err.Error(), IsDenied: errors.Is(err, storage.ErrDenied) && !isReadOnly}
		if described, ok := errors.AsType[*storage.Error](err); ok && reply.IsDenied {
			reply.Text = described.Err.Error() // the parent has better advice
		}
	}

	_ = json.NewEncoder(os.Stdout).Encode(reply) // the parent reports a missing reply
	return true
}

// run takes a step as the user, in a child process. It waits only for the reply, because a process that has met a hung
// mount may be unable to end.
func (u ServiceUser) run(ctx context.Context, r accessRequest) error {
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}

	cmd := exec.CommandContext(ctx, "/proc/self/exe") // the user may not reach the program by its path
	cmd.Dir, cmd.Env = "/", []string{childVariable + "=" + string(encoded), "PATH=" + os.Getenv("PATH")}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: u.Credential}
	output, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return fmt.Errorf("start a process as %s: %w", u.Name, err)
	}
	defer func() { go func() { _ = cmd.Wait() }() }()
	defer context.AfterFunc(ctx, func() { _ = output.Close() })()

	var reply *accessError
	err = json.NewDecoder(output).Decode(&reply)
	switch {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case err != nil:
		return fmt.Errorf("the process of %s has not replied: %w", u.Name, err)
	case reply != nil:
		return reply
	}
	return nil
}
