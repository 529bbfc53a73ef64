package tabletask

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
)

// A step takes the rows of a backlog in pieces of about a thousand. Goroutines decode several pieces at once, and the task's loop collects
// them in their order. The cursor moves when a piece is taken, so a step either merges all pieces that it has taken, or fails.
//
// Nothing is decoded during the merge. That would need half of the step's memory, and so double the commits, which cost money.

// backlogStep is the reading of a backlog during one step.
type backlogStep struct {
	run     *tableRun
	input   *bronzeInput
	backlog *backlog

	// busy has the lanes that have a piece, from the oldest to the newest.
	busy    []*lane
	maxBusy int
	// ownCore lets one lane decode even if the node's pool for that is exhausted.
	ownCore chan struct{}

	batches []silver.Batch
	bytes   int64 // of the batches, and as reserved for the busy lanes
}

// lane decodes one piece at a time. Until work has ended, its goroutine owns the decoder, the packer and the results.
type lane struct {
	decoder *bronze.PieceDecoder
	packer  *packed.Packer
	work    *guard.Group

	size    pieceSize
	row     int64 // the position after the piece
	refused []connectors.DeadLetter
	omitted int
}

// pieceSize is what is known of a piece before it is read: its bytes in the files, and the memory to reserve until it is decoded.
type pieceSize struct{ inFiles, reserved int64 }

// readBacklog is nextFromBacklog for a backlog that has begun, without the batches of its cursor.
func (run *tableRun) readBacklog(ctx context.Context, input *bronzeInput, budget int64, more bool) ([]silver.Batch, int64, error) {
	s := &backlogStep{run: run, input: input, backlog: input.backlog, ownCore: make(chan struct{}, 1)}
	defer s.abandon()

	ended, err := s.takePieces(ctx, budget, more)
	for err == nil && len(s.busy) > 0 {
		err = s.collect(ctx)
	}
	if err != nil {
		return nil, 0, err
	}

	if ended {
		upto := s.backlog.rows.Upto()
		input.closeBacklog()
		s.batches = append(s.batches, silver.Batch{ProgressKey: progress.OffsetsVersionKey(input.path), Version: upto})
		s.batches = append(s.batches, silver.Batch{ProgressKey: input.path, Version: upto})
	} else if len(s.batches) == 0 {
		s.backlog.dropBuffers() // This step has reserved no memory for that.
	}
	return s.batches, s.bytes, nil
}

// takePieces passes pieces to lanes until the step is full, and reports whether the backlog has ended.
func (s *backlogStep) takePieces(ctx context.Context, budget int64, more bool) (ended bool, err error) {
	for began := time.Now(); time.Since(began) <= maxReadTime; {
		size, isAdmitted, err := s.admit(ctx, budget, more)
		if err != nil {
			return false, err
		}
		if !isAdmitted {
			break
		}
		if s.isEmpty() {
			s.allowReadingAhead()
		}

		piece, row, err := s.backlog.rows.NextPiece()
		if err != nil {
			s.run.decodeMemory.CorrectPart(size.reserved, 0, 0)
		}

		switch {
		case errors.Is(err, io.EOF):
			return true, nil
		case isVersionExpired(err):
			return false, s.input.restartBacklog(ctx, err)
		case err != nil:
			return false, err
		}

		if err := s.decode(ctx, piece, size, row); err != nil {
			return false, err
		}
	}

	return false, nil
}

func (s *backlogStep) isEmpty() bool { return len(s.busy) == 0 && len(s.batches) == 0 }

// A backlog reads files ahead with a part of a step's memory, up to maxReadAhead. A larger part would result in noticeably more commits.
const readAheadDivisor, maxReadAhead = 12, 32 << 20

// lanesPerCore is more than one, so that a core that has finished a piece need not wait until the loop has collected the older ones.
const lanesPerCore = 3

// allowReadingAhead gives the backlog memory and lanes for that until the step ends, or takes them away if other tables need the memory.
func (s *backlogStep) allowReadingAhead() {
	bytes := min(s.run.mergeBudget/readAheadDivisor, maxReadAhead)
	if !s.run.decodeMemory.ReserveSpare(bytes) {
		s.maxBusy = 1
		s.backlog.dropBuffers()
		return
	}

	s.maxBusy = lanesPerCore * (1 + cap(s.run.env.Runner.Pools.BronzeReads.Decoding))
	s.backlog.rows.ReadAhead(bytes)
}

// dropBuffers frees what was read ahead, and all lanes but one.
func (b *backlog) dropBuffers() {
	b.rows.ReadAhead(0)
	if len(b.idleLanes) > 1 {
		b.idleLanes = slices.Clone(b.idleLanes[:1])
	}
}

// largePiece is the size from which a table that waits for room closes the file that it is reading.
const largePiece = 2 << 20

// admit reserves memory for the next piece, and reports false if the step is full. It waits only if the step has no changes yet (D9).
func (s *backlogStep) admit(ctx context.Context, budget int64, more bool) (size pieceSize, isAdmitted bool, err error) {
	// Pieces usually take less memory than was reserved for them, so both limits are checked again after collecting one.
	for s.bytes >= budget {
		if len(s.busy) == 0 {
			return size, false, nil
		}
		if err := s.collect(ctx); err != nil {
			return size, false, err
		}
	}

	rows, memory := s.backlog.rows, &s.run.decodeMemory
	decoded := rows.DecodedAhead(ctx)
	size.inFiles = rows.Ahead()
	size.reserved = max(memory.Estimate(size.inFiles), decoded)
	if memory.TryReserve(size.reserved) {
		return size, true, nil
	}

	if len(s.busy) > 0 {
		if err := s.collect(ctx); err != nil {
			return size, false, err
		}
		return s.admit(ctx, budget, more)
	}

	if decoded >= largePiece { // every table that catches up would hold one
		rows.Pause()
	}
	if more || !s.isEmpty() {
		return size, false, nil
	}

	s.backlog.dropBuffers()
	isAdmitted, err = memory.Reserve(ctx, size.reserved, false)
	return size, isAdmitted, err
}

// decode starts to decode a piece. If all lanes are busy, it first collects the oldest.
func (s *backlogStep) decode(ctx context.Context, piece *bronze.Piece, size pieceSize, row int64) error {
	if len(s.busy) == s.maxBusy {
		if err := s.collect(ctx); err != nil {
			return err
		}
	}

	l, err := s.idleLane()
	if err != nil {
		return err
	}

	l.size = size
	l.row = row
	l.work = guard.New()
	l.work.Go(func() (err error) {
		pool := s.awaitCore()
		defer func() { <-pool }()

		l.refused, l.omitted, err = l.decoder.Pack(piece, l.packer)
		return err
	})

	s.busy = append(s.busy, l)
	s.bytes += size.reserved
	return nil
}

// awaitCore takes a place in a pool, and returns that pool. At worst, it waits for the other lanes of the step.
func (s *backlogStep) awaitCore() chan struct{} {
	shared := s.run.env.Runner.Pools.BronzeReads.Decoding
	select {
	case s.ownCore <- struct{}{}:
		return s.ownCore
	case shared <- struct{}{}:
		return shared
	}
}

// idleLane returns a lane without a piece.
func (s *backlogStep) idleLane() (*lane, error) {
	if idle := s.backlog.idleLanes; len(idle) > 0 {
		s.backlog.idleLanes = idle[:len(idle)-1]
		return idle[len(idle)-1], nil
	}

	decoder, err := s.run.env.Decoder(s.input.cfg)
	if err != nil {
		return nil, err
	}
	return &lane{decoder: bronze.NewPieceDecoder(decoder), packer: s.run.newPacker()}, nil
}

// collect adds the changes of the oldest busy lane to the step.
func (s *backlogStep) collect(ctx context.Context) error {
	l := s.busy[0]
	s.busy = s.busy[1:]
	if err := l.work.Wait(); err != nil {
		return err
	}

	run := s.run
	bytes := l.packer.Bytes()
	packs := l.packer.Take()
	// The merged version has left the log, and the stored offsets are older than it, so some records may be merged a second time.
	if s.backlog.rows.Expired() && !run.offsetsCurrent(s.input) {
		if err := run.checkRepeatable(s.input, packs); err != nil {
			return err
		}
	}

	run.missingRecords.countForAll(l.omitted)
	if err := run.storeRefused(ctx, l.refused); err != nil {
		return err
	}
	l.refused = nil

	run.decodeMemory.CorrectPart(l.size.reserved, l.size.inFiles, bytes)
	s.bytes += bytes - l.size.reserved
	s.batches = append(s.batches, batchesOf(s.backlog.progressKey, l.row, packs)...)
	s.backlog.idleLanes = append(s.backlog.idleLanes, l)
	return nil
}

// abandon waits for the lanes of a step that has failed.
func (s *backlogStep) abandon() {
	for _, l := range s.busy {
		_ = l.work.Wait() // The step has an error already.
	}
}
