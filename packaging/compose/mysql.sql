-- The source database of the quickstart, and the user with the privileges of docs/getting-started.md.
CREATE DATABASE shop;
CREATE TABLE shop.orders (
  id BIGINT AUTO_INCREMENT PRIMARY KEY,
  status VARCHAR(20) NOT NULL,
  total DECIMAL(12, 2) NOT NULL,
  created DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP
);
INSERT INTO shop.orders (status, total) VALUES ('new', 19.90), ('paid', 250.00), ('shipped', 7.45);

CREATE USER 'millstream'@'%' IDENTIFIED BY 'quickstart';
GRANT REPLICATION SLAVE, REPLICATION CLIENT, XA_RECOVER_ADMIN, BACKUP_ADMIN ON *.* TO 'millstream'@'%';
GRANT SELECT ON performance_schema.log_status TO 'millstream'@'%';
GRANT SELECT, LOCK TABLES ON shop.* TO 'millstream'@'%';
