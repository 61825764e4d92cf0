SET client_encoding = 'UTF8';
SELECT $$CREATE ROLE replicator REPLICATION LOGIN PASSWORD 'not-a-secret-either'$$ WHERE to_regrole('replicator') IS NULL \gexec
CREATE ROLE store LOGIN PASSWORD 'not-a-secret-of-a-user';
CREATE SCHEMA AUTHORIZATION store;
SET ROLE store;

CREATE TABLE written (n bigint PRIMARY KEY);
CREATE TYPE state AS ENUM ('open', 'paid');
CREATE TABLE orders (
  id bigserial, region int, note text, total numeric(10, 2), image bytea, details jsonb, tags int[],
  state state DEFAULT 'open', token uuid DEFAULT gen_random_uuid(), placed timestamptz DEFAULT now(),
  PRIMARY KEY (id, region)
) PARTITION BY LIST (region);
CREATE TABLE orders_home PARTITION OF orders FOR VALUES IN (0);
CREATE TABLE orders_abroad PARTITION OF orders DEFAULT;
INSERT INTO orders (region, note, total, image, details, tags)
SELECT n % 3, 'Größe 😀 ' || n, n / 7.0, sha256(n::text::bytea), jsonb_build_object('n', n), ARRAY[n, NULL] FROM generate_series(1, 200) n;
CREATE INDEX ON orders USING gin (details);
CREATE MATERIALIZED VIEW totals AS SELECT region, sum(total) FROM orders GROUP BY region;

CREATE TABLE places (id int PRIMARY KEY, latitude real, longitude double precision);
INSERT INTO places VALUES (1, 52.520008, pi()), (2, 151.209296, 'NaN'), (3, 1234567, 1e-300);
CREATE FUNCTION gross(net numeric) RETURNS numeric LANGUAGE sql AS 'SELECT net * 1.2';
SELECT lo_from_bytea(0, 'an invoice');
