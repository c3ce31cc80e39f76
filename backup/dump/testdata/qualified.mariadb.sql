-- Definitions that name their own database, as graphical clients write them.
CREATE USER app@localhost;
GRANT ALL ON shop.* TO app@localhost;
CREATE DATABASE crm;
CREATE TABLE crm.customers (id int PRIMARY KEY);
INSERT INTO crm.customers VALUES (1);
CREATE TABLE shop.orders (id int PRIMARY KEY, note text, CONSTRAINT buyer FOREIGN KEY (id) REFERENCES crm.customers (id));
INSERT INTO shop.orders VALUES (1, '\n/*!50003 CREATE*/ trigger shop.x\nALTER DATABASE `shop` CHARACTER SET a COLLATE b ;\n');
CREATE TABLE crm.calls (id int, CONSTRAINT about FOREIGN KEY (id) REFERENCES shop.orders (id) ON DELETE CASCADE);
CREATE TABLE shop.order (n int);
CREATE TABLE shop.log AS SELECT 1 AS n;

create trigger shop.stamp before insert on shop.orders for each row insert into shop.log values (2);
CREATE DEFINER = app@localhost TRIGGER IF NOT EXISTS `shop` . `for` -- for shop.order
	AFTER UPDATE
	ON shop.order FOR EACH ROW SET @n = NEW.n;
SET sql_mode = ANSI_QUOTES;
CREATE TRIGGER "shop"."a.b" AFTER DELETE ON "shop"."order" FOR EACH ROW SET @n = 1.5;
SET sql_mode = DEFAULT;
CREATE PROCEDURE shop.p() DELETE FROM shop.log;
CREATE DEFINER = app@localhost FUNCTION shop.f() RETURNS int RETURN 1;
CREATE DEFINER = app@localhost VIEW shop.calling AS SELECT f() AS n;
CREATE DEFINER = app@localhost VIEW shop.outer_view AS SELECT * FROM shop.calling;

-- The dump of the code above switches the database to its earlier collation and back.
ALTER DATABASE shop CHARACTER SET utf8mb4 COLLATE utf8mb4_bin;

CREATE SEQUENCE shop.s NOCACHE;
CREATE TABLE shop.numbered (n bigint DEFAULT (NEXTVAL(shop.s) + 1));
CREATE EVENT shop.purge_log ON SCHEDULE EVERY 1 SECOND COMMENT 'ENABLE' DO DELETE FROM shop.log;
CREATE VIEW shop.spanning AS SELECT n, id FROM shop.numbered JOIN crm.customers;
