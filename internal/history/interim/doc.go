// Package interim decides whether the plan of a run still fits, after time has passed since it was made.
// [JudgeUnfinished] judges a run that was interrupted, and [FindWrites] looks for writes that a plan has not seen.
// Package restore gathers the facts, acts on the results, and describes them.
package interim
