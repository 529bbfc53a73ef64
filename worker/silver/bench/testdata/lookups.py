"""Queries tables in S3 for BenchmarkLookups, which appends one call. No query finds any data in a cache."""
import os

import __main__ as driver  # of package engines
import readers


def connect():
    env = os.environ
    return driver.duck("delta", "httpfs").execute(
        "CREATE SECRET (TYPE s3, KEY_ID ?, SECRET ?, REGION ?, ENDPOINT ?, URL_STYLE 'path', USE_SSL false)",
        [env["AWS_ACCESS_KEY_ID"], env["AWS_SECRET_ACCESS_KEY"], env["AWS_REGION"], env["AWS_ENDPOINT_URL"].removeprefix("http://")])


def duckdb_query(url, condition):
    print(connect().execute(f"SELECT * FROM delta_scan('{url}') WHERE {condition}").to_arrow_table().num_rows)


def spark_query(url, condition, settings=None):
    spark = readers.spark_session()
    spark._jvm.org.apache.hadoop.fs.FileSystem.closeAll()
    conf = spark._jsc.hadoopConfiguration()
    for name in EXACT_READS:
        conf.unset(name)
    for name, value in (settings or {}).items():
        conf.set(name, value)
    print(len(spark.read.format("delta").load(url.replace("s3://", "s3a://")).where(condition).collect()))


# By default, Hadoop's client for S3 reads far ahead.
EXACT_READS = {"fs.s3a.input.stream.type": "classic", "fs.s3a.experimental.input.fadvise": "random"}


def spark_exact_query(url, condition):
    spark_query(url, condition, EXACT_READS)


def sort_with_duckdb(url, to):
    """Writes each day as one file that is sorted by customer, with zstd and DuckDB's other defaults."""
    from deltalake import Field, Schema, convert_to_deltalake
    con = connect()
    for (day,) in con.execute(f"SELECT DISTINCT at_day FROM delta_scan('{url}')").fetchall():
        con.execute(f"""COPY (SELECT * EXCLUDE at_day FROM delta_scan('{url}') WHERE at_day = '{day}' ORDER BY customer)
                        TO '{to}/at_day={day}/sorted.parquet' (COMPRESSION zstd)""")
    convert_to_deltalake(to, partition_by=Schema([Field("at_day", "date")]), partition_strategy="hive", storage_options=readers.storage())
