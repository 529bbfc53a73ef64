package cluster

// Suspicion says what the death of a task's node would mean for the task. The owner reports it in advance, since it cannot report
// anything afterwards. The numbers are stored, so they never change.
type Suspicion uint32

const (
	// Undecided means that the task is not working, so a death would say nothing about it.
	Undecided Suspicion = iota
	// Suspected means that the task could be the cause.
	Suspected
	// Cleared means that the task is working normally.
	Cleared
)

// DeathsBeforeDelay is the number of deaths from which the start of a task is delayed.
const DeathsBeforeDelay = 3

// Deaths is the record of a task that may be killing its nodes.
type Deaths struct {
	// Count is the number of consecutive owners that died while the task was suspected.
	Count     uint32
	Suspicion Suspicion
}

// AfterDeath returns the record for the next run, after the owner has died.
func (d Deaths) AfterDeath() Deaths {
	if d.Suspicion == Suspected {
		d.Count++
	}
	return d.AfterRun()
}

// AfterRun returns the record for the next run, after an orderly end of this one.
func (d Deaths) AfterRun() Deaths {
	if d.Suspicion == Cleared {
		return Deaths{}
	}
	return Deaths{Count: d.Count}
}
