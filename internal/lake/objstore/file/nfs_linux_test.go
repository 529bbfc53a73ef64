//go:build real

package file

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
)

// TestNFS uses a lake through two mounts that share no cache, as two machines do. Linux is both client and server, in a virtual machine.
// The client trusts a missing name until the cached attributes of its directory expire ("Directory entry caching" in nfs(5)), and
// MountWarning must report exactly the mounts that do.
func TestNFS(t *testing.T) {
	server := os.Getenv("SLUICE_NFS_SERVER")
	if server == "" {
		runInVirtualMachine(t)
		return
	}
	ctx := t.Context()
	writer, _ := mountNFS(t, server, "lookupcache=all")

	// The first options are the ones that Amazon recommends for EFS.
	for i, options := range []string{"hard,timeo=600,retrans=2,noresvport", "lookupcache=positive", "lookupcache=none", "noac", "actimeo=0"} {
		reader, dir := mountNFS(t, server, options)
		commit := func(version int) string { return fmt.Sprintf("table%d/_delta_log/%020d.json", i, version) }
		if err := writer.PutIfAbsent(ctx, commit(0), []byte("first")); err != nil {
			t.Fatal(err)
		}
		if _, err := reader.Get(ctx, commit(1)); !errors.Is(err, objstore.ErrNotFound) {
			t.Fatalf("%s: reading a commit that does not exist returned %v", options, err)
		}
		if err := writer.PutIfAbsent(ctx, commit(1), []byte("second")); err != nil {
			t.Fatal(err)
		}

		_, err := reader.Get(ctx, commit(1))
		hidden := errors.Is(err, objstore.ErrNotFound)
		warning := MountWarning(dir)
		if hidden != (i == 0) || hidden != strings.Contains(warning, "lookupcache=positive") {
			t.Errorf("%s: reading the new commit returned %v, and the warning is %q", options, err, warning)
		}

		// A machine that does not see a commit must still be unable to replace it.
		if err = reader.PutIfAbsent(ctx, commit(1), []byte("other")); !errors.Is(err, objstore.ErrExists) {
			t.Errorf("%s: writing the same commit again returned %v, want ErrExists", options, err)
		}
		if data, err := reader.Get(ctx, commit(1)); err != nil || string(data) != "second" {
			t.Errorf("%s: after the conflict, the commit is %q (%v), want the first writer's", options, data, err)
		}
	}
}

func mountNFS(t *testing.T, server, options string) (*Bucket, string) {
	dir := t.TempDir()
	all := fmt.Sprintf("vers=4.1,addr=%s,clientaddr=%[1]s,nosharecache,%s", server, options)
	if err := syscall.Mount(server+":/", dir, "nfs4", 0, all); err != nil {
		t.Fatalf("mounting with %s: %v", all, err)
	}

	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
	bucket, err := Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	return bucket, dir
}

// runInVirtualMachine boots Linux with this test binary, which must be linked statically. testdata/nfs-init runs it there.
func runInVirtualMachine(t *testing.T) {
	linux := os.Getenv("SLUICE_LINUX")
	if linux == "" {
		t.Skip("set SLUICE_LINUX to the directory that .ci/stack/linux prints")
	}

	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()

	run := func(program string, args ...string) string {
		out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", program, err, out)
		}
		return string(out)
	}

	root := filepath.Join(t.TempDir(), "root")
	run("cp", "-r", filepath.Join(linux, "root"), root)
	run("cp", self, filepath.Join(root, "test"))
	run("cp", "testdata/nfs-init", filepath.Join(root, "init"))
	run("sh", "-c", `cd "$0" && find . | ./busybox cpio -o -H newc >../initrd`, root)
	out := run("qemu-system-x86_64", "-nodefaults", "-no-reboot", "-nic", "none", "-display", "none", "-serial", "stdio", "-m", "512",
		"-kernel", filepath.Join(linux, "kernel"), "-initrd", filepath.Join(root, "..", "initrd"), "-append", "console=ttyS0 quiet panic=-1")
	if !strings.Contains(out, "--- PASS: TestNFS") {
		t.Fatalf("the test did not pass in the virtual machine:\n%s", out)
	}
}
