package main

import (
	"errors"
	"time"

	"gorm.io/driver/mysql"
	"gorm.io/gorm"
	"gorm.io/gorm/clause"
	"gorm.io/gorm/logger"
)

type Customer struct {
	ID      int64
	Tenant  int
	Name    string
	Version int
	Balance int
	Orders  []Order
}

type Order struct {
	ID         int64
	Tenant     int
	Name       string
	CustomerID int64
	Status     string
	CreatedAt  time.Time
	UpdatedAt  time.Time
}

type Product struct {
	ID     int64
	Tenant int
	Name   string
	Stock  int
}

// withGORM gives a program its own pool. GORM has its defaults, so it begins a transaction for each
// write.
func withGORM(program func(*run, *gorm.DB) error) func(*run) error {
	return func(r *run) error {
		db, err := gorm.Open(mysql.Open(r.dsn), &gorm.Config{Logger: logger.Discard})
		if err != nil {
			return err
		}
		pool, err := db.DB()
		if err != nil {
			return err
		}
		defer pool.Close()
		return program(r, db)
	}
}

func (r *run) order(name string) Order { return Order{Tenant: r.tenant, Name: name, Status: "new"} }

func (r *run) seeCustomer(c Customer) {
	r.see(id("customers", c.ID), c.Name, c.Balance)
	for _, o := range c.Orders {
		r.see(id("orders", o.ID), o.Name, id("customers", o.CustomerID))
	}
}

// write adds the number of affected rows to the result.
func (r *run) write(result *gorm.DB) error {
	r.see(result.RowsAffected)
	return result.Error
}

// saveWithNewChild sends one upsert for the two stored orders and the new one.
func saveWithNewChild(r *run, db *gorm.DB) error {
	var c Customer
	if err := db.Preload("Orders").First(&c, r.key(10)).Error; err != nil {
		return err
	}
	c.Balance -= 20
	c.Orders = append(c.Orders, r.order("added"))
	err := r.write(db.Save(&c))
	r.seeCustomer(c)
	return err
}

func createWithChildren(r *run, db *gorm.DB) error {
	c := Customer{Tenant: r.tenant, Name: "Eve", Orders: []Order{r.order("one"), r.order("two")}}
	err := r.write(db.Create(&c))
	r.seeCustomer(c)
	return err
}

func limitByKey(r *run, db *gorm.DB) error {
	return db.Transaction(func(tx *gorm.DB) error {
		if err := r.write(tx.Model(&Order{ID: r.key(10)}).Limit(1).Update("status", "paid")); err != nil {
			return err
		}
		lamp := tx.Model(&Product{}).Where(&Product{Tenant: r.tenant, Name: "lamp"})
		if err := r.write(lamp.Limit(1).Update("stock", gorm.Expr("stock - ?", 1))); err != nil {
			return err
		}
		return r.write(tx.Limit(1).Delete(&Order{}, r.key(20)))
	})
}

// optimisticLock updates a version twice. The second update is stale, and finds no row.
func optimisticLock(r *run, db *gorm.DB) error {
	var c Customer
	if err := db.First(&c, r.key(10)).Error; err != nil {
		return err
	}
	for _, balance := range []int{70, 40} {
		current := db.Model(&Customer{ID: c.ID}).Where("version = ?", c.Version)
		if err := r.write(current.Updates(Customer{Balance: balance, Version: c.Version + 1})); err != nil {
			return err
		}
	}
	return nil
}

func pessimisticLock(r *run, db *gorm.DB) error {
	return db.Transaction(func(tx *gorm.DB) error {
		var c Customer
		if err := tx.Clauses(clause.Locking{Strength: clause.LockingStrengthUpdate}).First(&c, r.key(20)).Error; err != nil {
			return err
		}
		if err := r.write(tx.Model(&c).Update("balance", c.Balance-30)); err != nil {
			return err
		}
		o := r.order("locked")
		err := tx.Model(&c).Association("Orders").Append(&o)
		r.seeCustomer(c)
		return err
	})
}

// bulkUpsert finds some products by their unique key, and adds others. It reads their IDs, because
// those that GORM assigns after such a statement are wrong on any server.
func bulkUpsert(r *run, db *gorm.DB) error {
	products := func(stock int, names ...string) (list []Product) {
		for _, name := range names {
			list = append(list, Product{Tenant: r.tenant, Name: name, Stock: stock})
		}
		return list
	}
	return db.Transaction(func(tx *gorm.DB) error {
		update := clause.OnConflict{DoUpdates: clause.AssignmentColumns([]string{"stock"})}
		if err := r.write(tx.Clauses(update).Create(products(7, "desk", "easel", "lamp", "mirror"))); err != nil {
			return err
		}
		if err := r.write(tx.Clauses(clause.OnConflict{DoNothing: true}).Create(products(3, "rug", "shelf"))); err != nil {
			return err
		}
		var stored []Product
		err := tx.Where(&Product{Tenant: r.tenant}).Order("name").Find(&stored).Error
		for _, p := range stored {
			r.see(id("products", p.ID), p.Name, p.Stock)
		}
		return err
	})
}

// nested rolls back its first inner transaction, and keeps the second.
func nested(r *run, db *gorm.DB) error {
	errDeclined := errors.New("declined")
	return db.Transaction(func(tx *gorm.DB) error {
		c := Customer{Tenant: r.tenant, Name: "Eve"}
		if err := tx.Create(&c).Error; err != nil {
			return err
		}
		for _, name := range []string{"declined", "kept"} {
			err := tx.Transaction(func(inner *gorm.DB) error {
				o := r.order(name)
				o.CustomerID = c.ID
				if err := inner.Create(&o).Error; err != nil {
					return err
				}
				if name == "declined" {
					return errDeclined
				}
				c.Orders = append(c.Orders, o)
				return nil
			})
			if err != nil && !errors.Is(err, errDeclined) {
				return err
			}
		}
		r.seeCustomer(c)
		return nil
	})
}
