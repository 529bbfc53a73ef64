"""The peers of BenchmarkWaitedFor. It runs one job, and prints its result with the CPU time, which excludes the start of Python."""

import importlib.resources
import json
import sys
import time

import duckdb


def connect(job: dict) -> duckdb.DuckDBPyConnection:
    con = duckdb.connect()
    for extension in importlib.resources.files("duckdb_extension_delta").rglob("*.duckdb_extension"):
        con.execute(f"LOAD '{extension}'")
    for name, path in job["Tables"].items():
        con.execute(f"CREATE VIEW {name} AS FROM delta_scan('{path}')")
    return con


def rewrite(con: duckdb.DuckDBPyConnection, files: list[str], condition: str, into: str) -> None:
    """Copies each file that has a matching row, without those rows."""
    found = con.execute(f"SELECT DISTINCT filename FROM read_parquet(?, union_by_name = true) WHERE {condition}", [files])
    for (file,) in found.fetchall():
        con.execute(f"COPY (FROM '{file}' WHERE ({condition}) IS NOT TRUE) TO '{into}' (FORMAT parquet, COMPRESSION zstd)")


def main() -> None:
    job = json.load(sys.stdin)
    con = connect(job)
    if job["Exports"]:
        import polars

    began = time.process_time()
    rows = con.execute(job["SQL"]).fetchall() if job["SQL"] else []
    for removal in job["Removals"] or []:
        rewrite(con, removal["Files"], removal["Condition"], job["Output"])
    if job["Exports"]:
        orders = polars.scan_delta(job["Tables"]["orders"])
        orders.with_columns(polars.col(polars.Binary).bin.encode("base64")).sink_csv(job["Output"])
    seconds = time.process_time() - began

    peak = next(int(line.split()[1]) for line in open("/proc/self/status") if line.startswith("VmHWM:"))
    if job["Check"]:
        rows = con.execute(job["Check"]).fetchall()
    print(json.dumps({"Seconds": seconds, "Megabytes": peak >> 10, "Rows": [[str(cell) for cell in row] for row in rows]}))


main()
