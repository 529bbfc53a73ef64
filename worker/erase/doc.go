// Package erase removes the values of some rows from every file of a lake. DESIGN.md describes the steps and why they are safe.
//
// Eraser.Request stores an erasure in the lake, and Eraser.Run carries it out on any node, beside the tasks that write the tables. The
// Receipt shows its progress and its result.
//
// An erasure's *order* is its request, as it is stored in the lake.
package erase
