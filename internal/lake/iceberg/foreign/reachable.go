package foreign

import "context"

// statusDeleted marks the entry of a manifest whose file the snapshot no longer has.
const statusDeleted = 2

// AddFiles adds the URLs of a manifest list, of its manifests, and of their data files and delete files to a set. It does not read the
// manifests that are in the set already.
func AddFiles(ctx context.Context, urls map[string]bool, list string, read func(ctx context.Context, url string) ([]byte, error)) error {
	each := func(url string, f func(record) error) error {
		if urls[url] {
			return nil
		}
		urls[url] = true

		content, err := read(ctx, url)
		if err != nil {
			return err
		}
		return eachRecord(content, f)
	}

	return each(list, func(manifest record) error {
		return each(field[string](manifest, "manifest_path"), func(entry record) error {
			if field[int64](entry, "status") != statusDeleted {
				urls[field[string](field[record](entry, "data_file"), "file_path")] = true
			}
			return nil
		})
	})
}
