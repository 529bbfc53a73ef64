// Package pages tests the pages of a node in a real Chromium. Its tests have the build tag real, and .ci/real runs
// them. With SLUICE_SHOTS=FOLDER they save screenshots there, dark and light, narrow and wide.
// TestPicturesOfTheManual renews the pictures in docs/images.
package pages
