ALTER TABLE teams ADD COLUMN slug VARCHAR(40);
INSERT INTO teams (name, slug) VALUES ('Red', 'red'), ('Blue', 'blue');
