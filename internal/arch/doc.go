// Package arch has a test that reads the sources of the whole repository and checks its architecture. A wrong import is
// a failed test, with a message that says what is wrong and where the code belongs.
//
// It checks the direction of imports between folders, which packages may import a third-party library, what pure
// packages may not use (clock, randomness, network), who may end the process, and the size of files.
package arch
