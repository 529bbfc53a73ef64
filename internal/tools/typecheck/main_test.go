package main

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/fstest"
)

func TestNamesOfLinuxAreFoundInCodeAndInBothKindsOfTests(t *testing.T) {
	const onlyLinux = "\nimport \"syscall\"\nfunc _() { _ = syscall.SysProcAttr{Pdeathsig: 9} }\n"
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"go.mod":             {Data: []byte("module example\ngo 1.26\n")},
		"a/code.go":          {Data: []byte("package a" + onlyLinux)},
		"b/internal_test.go": {Data: []byte("package b" + onlyLinux)},
		"c/external_test.go": {Data: []byte("package c_test" + onlyLinux)},
	})
	if err != nil {
		t.Fatal(err)
	}

	if err := check(dir, "linux/amd64", ""); err != nil {
		t.Error(err)
	}

	report := fmt.Sprint(check(dir, "darwin/arm64", ""))
	for _, file := range []string{"code.go", "internal_test.go", "external_test.go"} {
		if !strings.Contains(report, file+":3:") {
			t.Errorf("%s is missing from the errors for macOS: %s", file, report)
		}
	}
}
