// Package drills rehearses restores in a sandbox or on the real members, and stores reports about them.
//
// A drill takes the newest good backup and restores it in a sandbox on this machine, with as many members as the real
// cluster and with the same code as a real restore (package restore). Probes then register in the place of the real
// agents. The drill compares every key with the untouched backup, checks the RPO and RTO, and removes the sandbox.
//
// A live drill does the same on the real members, and loses no write. Every drill ends with a [Report], as JSON and as
// an HTML page, which can be signed. DESIGN.md describes the rules.
//
// Its names can change. Programs use package requorum.
package drills
