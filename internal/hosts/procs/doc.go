// Package procs finds the processes and listeners of this machine, and acts with the rights of their users.
//
// Every user can start a process with any name, arguments and environment. So [Read] is the only source of a process's
// settings, and what they name is read and run through the [Account] of the process. SECURITY.md has the rule.
package procs
