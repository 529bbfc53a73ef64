// Package admin implements operator requests on a silver table: rebuilding it from bronze, starting a new epoch for a source, and
// answering a sweep. Requests are stored with the table, so its owner finds them wherever it runs.
//
// Key functions: BeginRebuild and TakePlace (start and finish a rebuild), RaiseEpoch, Sweeps.
package admin
