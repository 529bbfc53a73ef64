// Package tabletask runs the task that follows bronze tables and merges their changes into silver tables (package silver).
//
// It gets what was appended on this node from memory, through a sinktask.ChangeCache, and everything else from the files of bronze, which
// never waits for it. Package lifecycle decides when a table is rebuilt, replaced or blocked. Why and Preview read bronze as the task does,
// without a node. DESIGN.md describes the parts; start reading at Run.
//
// A run repeats *steps*, each of which reads and merges as many new changes as fit into its memory. An *input* is its reader of one bronze
// table.
package tabletask
