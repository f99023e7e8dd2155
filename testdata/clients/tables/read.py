"""read.py ENGINE SETUP OUTPUT TABLE...: writes the rows of the tables to OUTPUT, as a JSON object of lists.

SETUP is a file with the output of `varve table connect ENGINE`. The variable TABLE_NAMESPACE selects other tables than
those in topics.
"""

import datetime
import decimal
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path

import pyarrow as pa

NAMESPACE: str = os.environ.get("TABLE_NAMESPACE", "topics")

Reader = Callable[[str], pa.Table]


def duckdb(setup: str) -> Reader:
    import subprocess

    import pyarrow.parquet as pq

    def read(table: str) -> pa.Table:
        query = f"""{setup}\nCOPY varve.{NAMESPACE}."{table}" TO 'rows.parquet';"""
        subprocess.run([Path.home() / "duckdb", "-bail"], input=query, text=True, check=True)
        return pq.ParquetFile("rows.parquet").read()

    return read


def pyiceberg(setup: str) -> Reader:
    from pyiceberg.catalog import Catalog

    names: dict[str, Catalog] = {}
    exec(setup, names)
    return lambda table: names["catalog"].load_table((NAMESPACE, table)).scan().to_arrow()


def spark(setup: str) -> Reader:
    import pyarrow.parquet as pq
    from pyspark.sql import SparkSession

    # The jars are installed already.
    lines = [line for line in setup.splitlines() if not line.startswith("spark.jars.packages")]
    Path("spark-defaults.conf").write_text("\n".join(lines))
    os.environ.update(SPARK_CONF_DIR=os.getcwd(), SPARK_LOCAL_IP="127.0.0.1")
    settings = {
        "spark.ui.enabled": "false",
        "spark.driver.extraClassPath": os.environ["SPARK_JARS"] + "/*",
        "spark.driver.extraJavaOptions": "-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",
        "spark.sql.parquet.outputTimestampType": "TIMESTAMP_MICROS",
    }
    session = SparkSession.builder.master("local[1]").config(map=settings).getOrCreate()

    def read(table: str) -> pa.Table:
        session.table(f"varve.{NAMESPACE}.`{table}`").write.mode("overwrite").parquet("rows")
        return pq.read_table("rows")

    return read


def clickhouse(setup: str) -> Reader:
    from chdb.session import Session

    session = Session()
    session.query(setup)
    session.query("SET output_format_arrow_string_as_string = 0")

    def read(table: str) -> pa.Table:
        return pa.ipc.open_file(session.query(f"SELECT * FROM varve.`{NAMESPACE}.{table}`", "Arrow").bytes()).read_all()

    return read


def plain(value: object) -> object:
    """Removes what ClickHouse cannot tell apart: text from bytes, and null from empty lists, maps and structs."""
    match value:
        case str():
            return plain(value.encode())
        case bytes():
            return value.decode("latin-1")
        case datetime.datetime():
            return value.astimezone(datetime.UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        case datetime.date() | decimal.Decimal():
            return str(value)
        case dict():
            return {plain(k): p for k, v in value.items() if (p := plain(v)) is not None} or None
        case list():
            return [plain(item) for item in value] or None
    return value


def main(engine: str, setup: str, output: str, *tables: str) -> None:
    engines = {"duckdb": duckdb, "pyiceberg": pyiceberg, "spark": spark, "clickhouse": clickhouse}
    read = engines[engine](Path(setup).read_text())
    rows = {table: plain(read(table).to_pylist(maps_as_pydicts="strict")) for table in tables}
    Path(output).write_text(json.dumps(rows))


if __name__ == "__main__":
    main(*sys.argv[1:])
