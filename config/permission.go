package config

import "github.com/requorum/requorum/internal/setting"

// Permission allows something that can cause harm. Its values are words that no one writes by accident.
type Permission bool

// The words of a Permission.
const (
	allowed = "allowed"
	refused = "refused"
)

// UnmarshalText implements [setting.Value].
func (p *Permission) UnmarshalText(b []byte) error {
	switch text := string(b); text {
	case allowed, refused:
		*p = text == allowed
		return nil
	}
	return setting.NewError(quote(string(b))+" is neither "+allowed+" nor "+refused, "write one of them")
}

// Describe implements [setting.Value].
func (*Permission) Describe() string { return "allowed or refused" }

// String returns the value as it is written in the file.
func (p Permission) String() string {
	if p {
		return allowed
	}
	return refused
}
