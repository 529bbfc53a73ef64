"""driver.py does what requests ask, one JSON object a line on stdin, one answer a line on stdout.

Requests:
  {"do":"read","engine":E,"path":P[,"version":N][,"cdf":[FROM,TO]][,"where":SQL]}   -> {"lines":[...]}
  {"do":"history","path":P}                        (delta-rs, Spark)                -> {"lines":[...]}
  {"do":"call","path":P,"name":METHOD,"args":{}}   a method of delta-rs' DeltaTable -> {"lines":[]}
  {"do":"append","engine":E,"path":P,"rows":[...]} delta-rs, polars, duckdb         -> {"lines":[]}
  {"do":"merge","path":P,"rows":[...]}             delta-rs: upsert by id           -> {"lines":[]}
  {"do":"sql","sql":TEXT}                          Spark                            -> {"lines":[]}
  {"do":"query","sql":TEXT,"args":{NAME:PATH}}     DuckDB: over tables by name      -> {"lines":[...]}
  {"do":"iceberg","engine":E,"path":URI,"name":NAME[,"where":SQL]}  a table of an Iceberg catalog  -> {"lines":[...]}
  {"do":"run","engine":E,"sql":TEXT}               SQL for DuckDB, else Python      -> {"lines":[what it prints]}
  {"do":"script","engine":E,"sql":TEXT}            Python, with Delta in DuckDB or Spark -> {"lines":[what it prints]}
An engine that refuses or fails: {"error":"..."}.
"""
import contextlib
import functools
import importlib
import io
import json
import os
import sys
import zlib

import canonical
import readers


def where(engine, path, text):
    """Rows that a condition of SQL holds for, so that the engine skips files by our statistics."""
    if engine == "delta-rs":
        import pyarrow as pa
        from deltalake import DeltaTable, QueryBuilder
        dt = DeltaTable(path, storage_options=readers.storage())
        return pa.table(QueryBuilder().register("t", dt).execute(f"select * from t where {text}"))
    if engine == "duckdb":
        return duck_read(path, text=text)
    if engine == "polars":
        import polars as pl
        t = pl.scan_delta(path)
        return pl.SQLContext(t=t).execute(f"select * from t where {text}").collect().to_arrow()
    if engine == "spark":
        return spark_read(path, text=text)
    raise NotImplementedError(f"no conditions with {engine}")


def spark_read(path, version=None, cdf=None, text=None):
    """A Delta table read by Spark. Its way to Arrow fails where a member that may not be null lies in a struct that is null, so all may be null."""
    from pyspark.sql import functions as F
    from pyspark.sql import types as T

    def loose(t):
        if isinstance(t, T.StructType):
            return T.StructType([T.StructField(f.name, loose(f.dataType), True) for f in t.fields])
        if isinstance(t, T.ArrayType):
            return T.ArrayType(loose(t.elementType), True)
        if isinstance(t, T.MapType):
            return T.MapType(loose(t.keyType), loose(t.valueType), True)
        return t

    r = readers.spark_session().read.format("delta")
    if cdf:
        r = r.option("readChangeFeed", "true").option("startingVersion", cdf[0]).option("endingVersion", cdf[1])
    elif version is not None:
        r = r.option("versionAsOf", version)
    df = r.load(path)
    if text:
        df = df.where(text)
    names = [f for f in df.schema.fields if not (cdf and f.name == "_commit_timestamp")]
    return df.select([F.col("`" + f.name.replace("`", "``") + "`").cast(loose(f.dataType)).alias(f.name) for f in names]).toArrow()


def duck(*extensions: str):
    import duckdb
    con = duckdb.connect(config={"autoinstall_known_extensions": False})
    for name in extensions or ["delta"]:
        folder = os.path.dirname(importlib.import_module("duckdb_extension_" + name).__file__)
        con.execute(f"LOAD '{folder}/extensions/v{duckdb.__version__}/{name}.duckdb_extension'")
    if readers.has_icu(con):
        con.execute("SET TimeZone='UTC'")
    return con


@functools.cache
def reading_duck():
    """One connection for all readings, because loading the extension takes longer than most of them."""
    return duck().execute("SET enable_external_file_cache = false")


def duck_read(path: str, version: int | None = None, text: str = "true"):
    at = "" if version is None else f", version => {version}"
    return reading_duck().sql(f"SELECT * FROM delta_scan('{path}'{at}) WHERE {text}").to_arrow_table()


def iceberg_spark():
    from pyspark.sql import SparkSession
    jars = os.path.join(os.environ["SLUICE_ICEBERG"], "jars", "*")
    return (SparkSession.builder.master("local[2]").config("spark.driver.extraClassPath", jars).config("spark.ui.enabled", "false")
            .config("spark.driver.host", "127.0.0.1").config("spark.sql.session.timeZone", "UTC").getOrCreate())


@functools.cache
def iceberg_duck(uri: str, variables: tuple[tuple[str, str], ...]):
    con, s3 = duck("avro", "httpfs", "iceberg"), dict(variables)
    if s3:
        con.execute(f"CREATE SECRET (TYPE s3, KEY_ID '{s3['AWS_ACCESS_KEY_ID']}', SECRET '{s3['AWS_SECRET_ACCESS_KEY']}', USE_SSL false, "
                    f"ENDPOINT '{s3['AWS_ENDPOINT_URL'].removeprefix('http://')}', URL_STYLE 'path')")
    warehouse = s3.get("warehouse", "")
    mode = "vended_credentials" if warehouse else "none"
    con.execute(f"ATTACH '{warehouse}' AS lake (TYPE iceberg, ENDPOINT '{uri}', AUTHORIZATION_TYPE 'none', "
                f"ACCESS_DELEGATION_MODE '{mode}')")
    return con


def glue_read(engine: str, endpoint: str, name: str):
    """A table in Glue. DuckDB has no client for Glue's own API, so it reads the metadata file that the entry names."""
    from pyiceberg.catalog import load_catalog
    glue = {"type": "glue", "glue.endpoint": endpoint, "glue.region": "eu-central-1", "glue.access-key-id": "test",
            "glue.secret-access-key": "test"}
    if engine == "spark":
        spark, catalog = iceberg_spark(), f"g{zlib.crc32(endpoint.encode())}"
        for key, value in {"region": "eu-central-1", "accessKeyId": "test", "secretAccessKey": "test"}.items():
            spark._jvm.System.setProperty("aws." + key, value)
        conf = {"": "org.apache.iceberg.spark.SparkCatalog", ".type": "glue", ".glue.endpoint": endpoint, ".cache-enabled": "false",
                ".io-impl": "org.apache.iceberg.hadoop.HadoopFileIO"}
        for key, value in conf.items():
            spark.conf.set(f"spark.sql.catalog.{catalog}{key}", value)
        return spark.table(f"{catalog}.{name}").toArrow()
    table = load_catalog("glue", **glue).load_table(name)
    if engine == "duckdb":
        return duck("avro", "httpfs", "iceberg").execute(f"SELECT * FROM iceberg_scan('{table.metadata_location}')").to_arrow_table()
    return table.scan().to_arrow()


def iceberg_read(engine: str, uri: str, name: str, text: str | None, s3: dict[str, str]):
    """A table of the REST catalog at uri, or of Glue at glue+ENDPOINT. s3 has the AWS_ variables of its store, if that is not a folder.

    If s3 also names a warehouse, the engine prefers vended credentials, and Spark gives that name to the catalog."""
    warehouse = s3.get("warehouse")
    if uri.startswith("glue+"):
        return glue_read(engine, uri.removeprefix("glue+"), name)
    if engine == "pyiceberg":
        from pyiceberg.catalog import load_catalog
        store = s3 and {"s3.endpoint": s3["AWS_ENDPOINT_URL"], "s3.region": s3["AWS_REGION"], "s3.access-key-id": s3["AWS_ACCESS_KEY_ID"],
                        "s3.secret-access-key": s3["AWS_SECRET_ACCESS_KEY"]}
        return load_catalog("sluice", uri=uri, warehouse=warehouse, **store).load_table(name).scan(row_filter=text or "true").to_arrow()
    quoted = ".".join(f"`{part}`" for part in name.split("."))
    if engine == "duckdb":
        con = iceberg_duck(uri, tuple(s3.items()))
        return con.execute(f"""SELECT * FROM lake.{quoted.replace('`', '"')} WHERE {text or 'true'}""").to_arrow_table()
    spark, catalog = iceberg_spark(), warehouse or f"c{zlib.crc32(uri.encode())}"
    conf = {"": "org.apache.iceberg.spark.SparkCatalog", ".type": "rest", ".uri": uri, ".cache-enabled": "false"}
    if warehouse:
        conf |= {".warehouse": warehouse, ".header.X-Iceberg-Access-Delegation": "vended-credentials"}
    if s3:
        conf |= {".s3.endpoint": s3["AWS_ENDPOINT_URL"], ".s3.path-style-access": "true", ".client.region": s3["AWS_REGION"],
                 ".s3.access-key-id": s3["AWS_ACCESS_KEY_ID"], ".s3.secret-access-key": s3["AWS_SECRET_ACCESS_KEY"]}
    for key, value in conf.items():
        spark.conf.set(f"spark.sql.catalog.{catalog}{key}", value)
    return spark.table(f"{catalog}.{quoted}").where(text or "true").toArrow()


def run(engine: str, text: str) -> list[str]:
    if engine == "duckdb":
        return [str(row) for row in duck("avro", "httpfs", "iceberg").execute(text).fetchall()]
    return printed_by(text, {"spark": iceberg_spark()} if engine == "spark" else {})


def script(engine: str, text: str) -> list[str]:
    if engine == "spark":
        return printed_by(text, {"spark": readers.spark_session()})
    import duckdb
    duckdb.set_default_connection(duck())
    return printed_by(text, {})


def printed_by(text: str, variables: dict) -> list[str]:
    with contextlib.redirect_stdout(io.StringIO()) as printed:
        exec(text, variables)
    return printed.getvalue().splitlines()


def history(path):
    from deltalake import DeltaTable
    return [json.dumps({"operation": h.get("operation"), "timestamp": h.get("timestamp"), "version": h.get("version")}, separators=(",", ":"))
            for h in DeltaTable(path).history()]


def arrow_rows(path, rows):
    """Rows as an Arrow table of the Delta table's own types."""
    import pyarrow as pa
    from deltalake import DeltaTable
    schema = pa.schema(DeltaTable(path).schema().to_arrow())
    return pa.Table.from_pylist(rows, schema=schema)


def answer(q):
    do, path = q["do"], q.get("path")
    if do == "read":
        if q.get("where"):
            return canonical.lines(where(q["engine"], path, q["where"]))
        cdf = tuple(q["cdf"]) if q.get("cdf") else None
        if q["engine"] == "spark":
            return canonical.lines(spark_read(path, q.get("version"), cdf))
        if q["engine"] == "duckdb" and not cdf and "://" not in path:
            return canonical.lines(duck_read(path, q.get("version")))
        return readers.read(q["engine"], path, q.get("version"), cdf)
    if do == "iceberg":
        return canonical.lines(iceberg_read(q["engine"], path, q["name"], q.get("where"), q.get("args", {})))
    if do == "run":
        return run(q["engine"], q["sql"])
    if do == "script":
        return script(q["engine"], q["sql"])
    if do == "history":
        return history(path)
    if do == "call":
        from deltalake import DeltaTable
        target = DeltaTable(path)
        for name in q["name"].split("."):
            target = getattr(target, name)
        target(**q.get("args", {}))
        return []
    if do == "query":
        con = duck()
        con.execute("CREATE SCHEMA lake")
        for name, at in q["args"].items():
            con.execute(f"CREATE VIEW lake.{name} AS SELECT * FROM delta_scan('{at}')")
        return ["|".join("null" if v is None else str(v) for v in row) for row in con.execute(q["sql"]).fetchall()]
    if do == "append":
        if q["engine"] == "duckdb":
            con = duck()
            con.execute(f"ATTACH '{path}' AS t (TYPE delta)")
            new = arrow_rows(path, q["rows"])
            con.register("new_rows", new)
            con.execute("INSERT INTO t SELECT * FROM new_rows")
            return []
        if q["engine"] == "polars":
            import polars as pl
            pl.from_arrow(arrow_rows(path, q["rows"])).write_delta(path, mode="append")
            return []
        from deltalake import write_deltalake
        write_deltalake(path, arrow_rows(path, q["rows"]), mode="append")
        return []
    if do == "merge":
        from deltalake import DeltaTable
        (DeltaTable(path).merge(arrow_rows(path, q["rows"]), "t.id = s.id", source_alias="s", target_alias="t")
         .when_matched_update_all().when_not_matched_insert_all().execute())
        return []
    if do == "sql":
        readers.spark_session().sql(q["sql"]).collect()
        return []
    raise ValueError(f"unknown request {do}")


def main():
    out = os.fdopen(os.dup(1), "wb")
    os.dup2(2, 1)  # Spark prints the result of VACUUM, which must not be taken for an answer.
    for line in sys.stdin.buffer:
        try:
            a = {"lines": [x.decode() if isinstance(x, bytes) else x for x in answer(json.loads(line))]}
        except BaseException as e:  # Rust panics are no Exceptions
            if isinstance(e, KeyboardInterrupt):
                raise
            text = "\n".join(line for line in str(e).split("\n") if not line.startswith("\tat "))
            a = {"error": f"{type(e).__name__}: {text}"[:2000]}
        out.write(json.dumps(a).encode() + b"\n")
        out.flush()


main()
