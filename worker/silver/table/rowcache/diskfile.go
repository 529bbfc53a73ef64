package rowcache

import (
	"errors"
	"os"
)

// syncEvery limits the bytes that wait to be written to the disk. Raft's log shares the disk, and must not queue behind a whole copy.
const syncEvery = 8 << 20

// diskFile is a file without a name, whose bytes count towards the limits of its Cache.
type diskFile struct {
	*os.File
	cache          *Cache
	size, unsynced int64
}

func (c *Cache) createFile() (*diskFile, error) {
	file, err := os.CreateTemp(c.options.Dir, "rows-*")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(file.Name()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return &diskFile{File: file, cache: c}, nil
}

// grow makes room for more bytes at the end of the file, and returns their offset.
func (f *diskFile) grow(bytes int64) (offset int64, err error) {
	if err := f.cache.checkRoom(bytes); err != nil {
		return 0, err
	}

	offset = f.size
	f.size += bytes
	f.cache.bytes.Add(bytes)
	return offset, nil
}

func (f *diskFile) append(data []byte) error {
	offset, err := f.grow(int64(len(data)))
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, offset); err != nil {
		return err
	}

	f.unsynced += int64(len(data))
	if f.unsynced < syncEvery {
		return nil
	}
	f.unsynced = 0
	return f.Sync()
}

// close deletes the file. Reads that are under way fail.
func (f *diskFile) close() {
	_ = f.Close() // Its content is of no use.
	f.cache.bytes.Add(-f.size)
}
