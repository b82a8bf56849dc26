package state

// MaxEffort bounds the work of one batch, in microseconds of a slow machine. Effort is estimated from the size of the
// work and not measured, so that the same events give the same batches.
const MaxEffort = 20000

// Budget bounds the rows and the effort of one batch, so that no expensive definition keeps all others waiting. Work
// that does not fit goes on in the next batch.
type Budget struct {
	MaxRows int // of one transaction

	st         *State
	effort     int
	unfinished bool
}

// NewBudget makes the budget for batches of this state.
func (s *State) NewBudget(maxRows int) *Budget { return &Budget{MaxRows: maxRows, st: s} }

// Reset begins a batch.
func (b *Budget) Reset() { b.effort, b.unfinished = 0, false }

// Spend counts effort.
func (b *Budget) Spend(effort int) { b.effort += effort }

// Spent is the effort of this batch so far.
func (b *Budget) Spent() int { return b.effort }

// HasTime reports whether effort is left. If not, the caller's work counts as unfinished.
func (b *Budget) HasTime() bool {
	if b.effort >= MaxEffort {
		b.Continue()
		return false
	}
	return true
}

// HasRoom is HasTime for work that writes rows.
func (b *Budget) HasRoom() bool {
	if b.st.Pending() >= b.MaxRows {
		b.Continue()
		return false
	}
	return b.HasTime()
}

// Continue asks for another batch at once.
func (b *Budget) Continue() { b.unfinished = true }

// Unfinished reports that work was left for the next batch.
func (b *Budget) Unfinished() bool { return b.unfinished }
