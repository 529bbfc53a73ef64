"""deltars.py LAKE FILE...: the usual pipeline of Polars and delta-rs, with one batch for each file of events.

A line of a file has partition, offset, key and value, separated by tabs. Reading the files is not measured.
"""
import json
import sys
import time

import polars as pl
from deltalake import DeltaTable, write_deltalake

RECORD = {"partition": pl.Int32, "offset": pl.Int64, "key": pl.String, "value": pl.String}
ROW = pl.Struct({
    "id": pl.Int64, "customer_id": pl.Int64, "status": pl.String, "total": pl.String, "currency": pl.String,
    "placed_at": pl.Int64, "updated_at": pl.Int64, "note": pl.String,
})
EVENT = pl.Struct({"before": ROW, "after": ROW, "op": pl.String, "source": pl.Struct({"lsn": pl.Int64, "ts_ms": pl.Int64})})


def newest(records: pl.DataFrame) -> pl.DataFrame:
    """Return the newest change of each key."""
    events = records.select(pl.col("value").str.json_decode(EVENT)).unnest("value")
    rows = events.select(pl.coalesce("after", "before").alias("row"), "op", "source").unnest("row", "source")
    return rows.sort("lsn").unique("id", keep="last")


def merge(path: str, changes: pl.DataFrame) -> None:
    """Apply changes to silver, unless it has newer ones."""
    if not DeltaTable.is_deltatable(path):
        write_deltalake(path, changes.filter(pl.col("op") != "d"))
        return
    (
        DeltaTable(path).merge(changes, "t.id = s.id", source_alias="s", target_alias="t")
        .when_matched_delete("s.op = 'd' AND s.lsn > t.lsn")
        .when_matched_update_all("s.lsn > t.lsn")
        .when_not_matched_insert_all("s.op != 'd'")
        .execute()
    )


def main(lake: str, files: list[str]) -> None:
    events, seconds, cpu = 0, 0.0, 0.0
    for name in files:
        records = pl.read_csv(name, separator="\t", has_header=False, quote_char=None, schema=RECORD)
        began, used = time.perf_counter(), time.process_time()
        write_deltalake(lake + "/bronze", records, mode="append")
        merge(lake + "/silver", newest(records))
        events += len(records)
        seconds += time.perf_counter() - began
        cpu += time.process_time() - used
    rows = pl.scan_delta(lake + "/silver").select(pl.len()).collect().item()
    print(json.dumps({"Events": events, "Seconds": seconds, "CPU": cpu, "Commits": len(files), "Merges": len(files), "Rows": rows}))


main(sys.argv[1], sys.argv[2:])
