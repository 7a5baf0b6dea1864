// Package setup writes and maintains an installation: the configuration, its keys, the service and its daily check.
// Each workflow is one function: [Init], [Check], [UpdateConfig], [Recover], [RotateKey], [AddSigner] and
// [RunDailyCheck]. Its API can change.
package setup
