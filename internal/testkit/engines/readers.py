"""Reads a Delta table with another engine. For S3, the engines take their settings from the AWS_* environment variables."""
import importlib
import os
import re

import canonical

HOME = os.environ.get("READERS_HOME", "")


def storage():
    """AWS_* of the environment, as object_store options."""
    return {k: v for k, v in os.environ.items() if k.startswith("AWS_")}


_spark = None


def spark_session():
    global _spark
    if _spark is None:
        from pyspark.sql import SparkSession
        folder = os.path.join(HOME, "jars", "spark")
        jars = ",".join(os.path.join(folder, j) for j in sorted(os.listdir(folder)))
        os.environ.setdefault("SPARK_LOCAL_IP", "127.0.0.1")
        conf = {
            "spark.jars": jars,
            "spark.sql.extensions": "io.delta.sql.DeltaSparkSessionExtension",
            "spark.sql.catalog.spark_catalog": "org.apache.spark.sql.delta.catalog.DeltaCatalog",
            "spark.ui.enabled": "false",
            "spark.sql.warehouse.dir": os.path.join(HOME, "warehouse"),
            "spark.ui.showConsoleProgress": "false",
            "spark.driver.memory": os.environ.get("SPARK_DRIVER_MEMORY", "2g"),
            "spark.driver.bindAddress": "127.0.0.1",
            "spark.driver.host": "127.0.0.1",
            "spark.sql.session.timeZone": "UTC",
            "spark.sql.shuffle.partitions": "2",
            "spark.databricks.delta.snapshotPartitions": "2",
            "spark.sql.parquet.datetimeRebaseModeInRead": "CORRECTED",
            "spark.sql.parquet.int96RebaseModeInRead": "CORRECTED",
        }
        env = os.environ
        if env.get("AWS_ENDPOINT_URL"):
            conf["spark.hadoop.fs.s3a.endpoint"] = env["AWS_ENDPOINT_URL"]
            conf["spark.hadoop.fs.s3a.path.style.access"] = "true"
            conf["spark.hadoop.fs.s3a.connection.ssl.enabled"] = str(env["AWS_ENDPOINT_URL"].startswith("https")).lower()
        if env.get("AWS_ACCESS_KEY_ID"):
            conf["spark.hadoop.fs.s3a.access.key"] = env["AWS_ACCESS_KEY_ID"]
            conf["spark.hadoop.fs.s3a.secret.key"] = env["AWS_SECRET_ACCESS_KEY"]
        conf["spark.hadoop.fs.s3a.endpoint.region"] = env.get("AWS_REGION", "us-east-1")
        builder = SparkSession.builder.master("local[2]").appName("sluice-tests")
        for k, v in conf.items():
            builder = builder.config(k, v)
        _spark = builder.getOrCreate()
        _spark.sparkContext.setLogLevel("ERROR")
    return _spark


def read_spark(path, version, cdf):
    spark = spark_session()
    r = spark.read.format("delta")
    if cdf:
        r = r.option("readChangeFeed", "true").option("startingVersion", cdf[0])
        if cdf[1] is not None:
            r = r.option("endingVersion", cdf[1])
    elif version is not None:
        r = r.option("versionAsOf", version)
    return r.load(re.sub(r"^s3://", "s3a://", path)).toArrow()


def read_delta_rs(path, version, cdf):
    import pyarrow as pa
    from deltalake import DeltaTable, QueryBuilder
    if cdf:
        dt = DeltaTable(path, storage_options=storage())
        return pa.table(dt.load_cdf(starting_version=cdf[0], ending_version=cdf[1]))
    dt = DeltaTable(path, version=version, storage_options=storage())
    return pa.table(QueryBuilder().register("t", dt).execute("select * from t"))


def read_polars(path, version, cdf):
    import polars as pl
    if cdf:
        raise NotImplementedError("polars has no change data feed reader")
    return pl.scan_delta(path, version=version, storage_options=storage() or None).collect().to_arrow()


def read_duckdb(path, version, cdf):
    import duckdb
    if cdf:
        raise NotImplementedError("the DuckDB delta extension reads no change data feed through delta_scan")
    con = duckdb.connect()
    for name in ("delta", "httpfs") if path.startswith("s3://") else ("delta",):
        folder = os.path.dirname(importlib.import_module(f"duckdb_extension_{name}").__file__)
        con.execute(f"LOAD '{folder}/extensions/v{duckdb.__version__}/{name}.duckdb_extension'")
    if has_icu(con):
        con.execute("SET TimeZone='UTC'")
    if path.startswith("s3://"):
        env = os.environ
        end = env.get("AWS_ENDPOINT_URL", "")
        con.execute("CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, REGION ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL ?)",
                    [env.get("AWS_ACCESS_KEY_ID"), env.get("AWS_SECRET_ACCESS_KEY"), env.get("AWS_REGION", "us-east-1"),
                     re.sub(r"^https?://", "", end), end.startswith("https")])
    at = "" if version is None else f", version => {int(version)}"
    return con.execute(f"SELECT * FROM delta_scan('{path}'{at})").to_arrow_table()


def has_icu(con):
    return bool(con.execute("SELECT 1 FROM duckdb_extensions() WHERE extension_name='icu' AND loaded").fetchall())


ENGINES = {"spark": read_spark, "delta-rs": read_delta_rs, "polars": read_polars, "duckdb": read_duckdb}


def read(engine, path, version=None, cdf=None):
    """Returns the canonical lines of a table, or of its change data feed between the two versions in cdf."""
    table = ENGINES[engine](path, version, cdf)
    if cdf:  # The time of a commit is often only the modification time of a file.
        table = table.drop_columns([c for c in table.column_names if c == "_commit_timestamp"])
    return canonical.lines(table)
