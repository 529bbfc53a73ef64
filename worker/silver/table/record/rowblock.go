package record

// This file has the size of the blocks in which a merge unpacks its rows and converts them to columns.

// BlockRows is so small that even rows with hundreds of values stay in the processor's cache from one column to the next.
const BlockRows = 32
