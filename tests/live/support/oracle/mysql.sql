CREATE DATABASE store CHARACTER SET utf8mb4;
USE store;
CREATE USER store IDENTIFIED BY 'not-a-secret-of-a-user';
GRANT ALL ON store.* TO store;

CREATE TABLE written (n BIGINT PRIMARY KEY);
CREATE TABLE orders (
  id INT AUTO_INCREMENT PRIMARY KEY, note VARCHAR(80), total DECIMAL(10, 2), image BLOB, details JSON, flags BIT(8),
  state ENUM('open', 'paid') DEFAULT 'open', placed TIMESTAMP(6) DEFAULT CURRENT_TIMESTAMP(6)
);
INSERT INTO orders (note, total, image, details, flags)
WITH RECURSIVE numbers (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM numbers WHERE n < 200)
SELECT CONCAT('Größe 😀 ', n), n / 7, UNHEX(SHA2(n, 256)), JSON_OBJECT('n', n), n FROM numbers;
CREATE VIEW totals AS SELECT state, SUM(total) AS total FROM orders GROUP BY state;

-- As text, a FLOAT has only six digits.
CREATE TABLE places (id INT PRIMARY KEY, latitude FLOAT, longitude DOUBLE);
INSERT INTO places VALUES (1, 52.520008, PI()), (2, 151.209296, NULL), (3, 1234567, 1e-300);

CREATE TABLE changes (id INT AUTO_INCREMENT PRIMARY KEY, order_id INT);
CREATE TRIGGER log_change AFTER UPDATE ON orders FOR EACH ROW INSERT INTO changes (order_id) VALUES (NEW.id);
UPDATE orders SET state = 'paid' WHERE id <= 10;
CREATE FUNCTION gross(net DECIMAL(10, 2)) RETURNS DECIMAL(10, 2) DETERMINISTIC RETURN net * 1.2;
CREATE EVENT nightly ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DO DELETE FROM changes;
CREATE EVENT retired ON SCHEDULE EVERY 1 DAY STARTS NOW() + INTERVAL 1 DAY DISABLE DO DELETE FROM orders;
