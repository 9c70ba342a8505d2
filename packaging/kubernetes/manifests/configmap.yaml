apiVersion: v1
kind: ConfigMap
metadata:
  name: millstream
  labels:
    app.kubernetes.io/name: millstream
data:
  millstream.toml: |
    name = "shop"

    [source]
    url = "mysql://millstream@mysql:3306"
    password_file = "/run/secrets/millstream/mysql-password"
    tables = ["shop.*"]
    # Must differ between the pipelines and replicas of one server. By default, it is derived from name.
    # server_id = 1234567890

    [snapshot]
    max_threads_running = 32  # table reads wait while the source runs more threads

    [sink]
    type = "doris"
    fe = ["http://doris:8030"]
    sql = "doris:9030"
    user = "millstream"
    password_file = "/run/secrets/millstream/doris-password"
    keyless = "mirror"  # tables without a key have their current rows, numbered in the column _ms_id
    flush.interval = "auto"  # every 2 s, or sooner while there are few loads (not in decoupled mode)
    on_bad_value = "null"  # a value that Doris cannot store becomes NULL, and is listed in ms_errors
    types = { "bigint unsigned" = "decimal(20,0)", "wide decimal" = "decimal", geometry = "wkt" }  # for analysts' queries
    # Set the source's time zone before the first start, so that TIMESTAMP values read the same. The default is UTC.
    # time_zone = "Asia/Shanghai"

    [schema]
    truncate_markers = true  # a history gets a row with _ms_op = 't' at a TRUNCATE
    reloads = "replace"  # a table that is dropped and created again leaves no dated table

    [verify]
    every = "7d"  # compares every table with Doris in the background, at 5,000 rows per second

    [state]
    dir = "/var/lib/millstream"

    [http]
    # IPv6 and IPv4.
    listen = "[::]:9870"
