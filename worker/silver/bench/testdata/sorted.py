"""sorted.py TABLE FRESH ROWS: write the rows of TABLE to FRESH with delta-rs, sorted by id, with zstd and small row groups. Checks that
both have the same ROWS rows, and prints the CPU seconds in which DuckDB reads them as JSON."""
import json
import os
import sys
import time

import duckdb
import duckdb_extension_delta
from deltalake import WriterProperties, write_deltalake

GROUP_ROWS = 131_072

con = duckdb.connect()
folder = os.path.dirname(duckdb_extension_delta.__file__)
con.execute(f"LOAD '{folder}/extensions/v{duckdb.__version__}/delta.duckdb_extension'")
con.execute("SET TimeZone = 'UTC'")


def read(path):
    used = time.process_time()
    digest = con.execute("SELECT count(*), bit_xor(hash(t)) FROM delta_scan(?) t", [path]).fetchone()
    return digest, time.process_time() - used


table, fresh, count = sys.argv[1], sys.argv[2], int(sys.argv[3])
rows = con.execute("SELECT * FROM delta_scan(?) ORDER BY id", [table]).to_arrow_table()
# Each row group is a write of its own, because delta-rs changes the order of the batches within one, which makes row groups overlap.
for first in range(0, rows.num_rows, GROUP_ROWS):
    write_deltalake(fresh, rows.slice(first, GROUP_ROWS), mode="append", writer_properties=WriterProperties(compression="ZSTD"))
del rows
out = {"OursCPU": [], "FreshCPU": []}
for _ in range(5):
    ours, ours_cpu = read(table)
    theirs, fresh_cpu = read(fresh)
    if ours != theirs or ours[0] != count:
        sys.exit(f"the table has {ours[0]} rows and the sorted one {theirs[0]}, want {count} equal rows")
    out["OursCPU"].append(ours_cpu)
    out["FreshCPU"].append(fresh_cpu)
print(json.dumps(out))
