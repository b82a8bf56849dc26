package state

// MaxEffort is the maximum amount of work in one batch, in units of effort. One unit takes about a microsecond on a
// slow machine. Effort is estimated from the size of the work instead of being timed, so that the same inputs always
// produce the same batches.
const MaxEffort = 20000

// BatchLimit limits the rows and the effort of one batch, so that one expensive definition cannot delay all other work.
// Work that does not fit continues in the next batch.
type BatchLimit struct {
	MaxRows int // maximum number of rows per transaction

	state      *State
	effort     int
	unfinished bool
}

// NewBatchLimit returns a BatchLimit for the batches of this state.
func (s *State) NewBatchLimit(maxRows int) *BatchLimit {
	return &BatchLimit{MaxRows: maxRows, state: s}
}

// Reset starts a new batch.
func (b *BatchLimit) Reset() {
	b.effort = 0
	b.unfinished = false
}

// Spend adds effort to the current batch.
func (b *BatchLimit) Spend(effort int) { b.effort += effort }

// Spent returns the effort of the current batch so far.
func (b *BatchLimit) Spent() int { return b.effort }

// HasEffortLeft reports whether the effort of the batch is still below MaxEffort. If not, it also calls
// RequestNextBatch.
func (b *BatchLimit) HasEffortLeft() bool {
	if b.effort >= MaxEffort {
		b.RequestNextBatch()
		return false
	}
	return true
}

// HasCapacity is like HasEffortLeft, but also requires room for more rows.
func (b *BatchLimit) HasCapacity() bool {
	if b.state.PendingRows() >= b.MaxRows {
		b.RequestNextBatch()
		return false
	}
	return b.HasEffortLeft()
}

// RequestNextBatch requests another batch immediately after this one.
func (b *BatchLimit) RequestNextBatch() { b.unfinished = true }

// Unfinished reports whether work was left for the next batch.
func (b *BatchLimit) Unfinished() bool { return b.unfinished }
