#!/usr/bin/env bash
# Waits until Doris can create a table, then creates the user with the privileges of docs/sink-doris.md.
set -euo pipefail

as_root() { MYSQL_PWD=$1 mysql --host=fe --port=9030 --user=root --connect-timeout=5 --execute="$2"; }

# Older images leave root without a password.
doris() { as_root "$DORIS_ROOT_PASSWORD" "$1" || as_root "" "$1"; }

# A BE is alive some seconds before it has reported its disks, so only creating a table shows that it is ready.
until error=$(doris "
  CREATE DATABASE IF NOT EXISTS shop;
  CREATE TABLE IF NOT EXISTS shop.quickstart_ready (k INT) DISTRIBUTED BY HASH(k) BUCKETS 1 PROPERTIES ('replication_num' = '1');
  DROP TABLE shop.quickstart_ready" 2>&1); do
  if [ "$SECONDS" -gt 600 ]; then
    echo "Doris is not ready after 10 minutes; see 'docker compose logs fe be'. The last error: $error" >&2
    exit 1
  fi
  sleep 3
done

doris "
  CREATE USER IF NOT EXISTS 'millstream' IDENTIFIED BY 'quickstart';
  GRANT SELECT_PRIV, LOAD_PRIV, CREATE_PRIV, ALTER_PRIV ON internal.shop.* TO 'millstream'"
