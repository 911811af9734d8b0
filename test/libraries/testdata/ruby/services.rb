# Rails' Active Record on mysql2, with its defaults.

class Customer < ActiveRecord::Base
  self.locking_column = :version
  has_many :orders, -> { order(:name) }, autosave: true
  validates :name, uniqueness: { scope: :tenant }
end

class Order < ActiveRecord::Base
  belongs_to :customer, counter_cache: true
end

class Product < ActiveRecord::Base
end

class Run
  def see_customer(customer)
    see id(customer), customer.name, customer.balance
    customer.orders.each { |order| see id(order), order.name, order.status }
  end

  def see_products
    Product.where(tenant:).order(:name).each { |product| see id(product), product.name, product.stock }
  end
end

program :service, "save-with-new-child" do
  customer = Customer.includes(:orders).find(key(10))
  customer.balance -= 20
  customer.orders.first.status = "paid"
  customer.orders.build(tenant:, name: "added")
  customer.save!
  see_customer customer
end

program :service, "create-with-children" do
  customer = Customer.new(tenant:, name: "Eve")
  customer.orders.build([{ tenant:, name: "one" }, { tenant:, name: "two" }])
  customer.save!
  see id(customer), customer.orders.target.map { |order| id(order) }
end

program :service, "upsert-all-by-id" do
  Product.transaction do
    Product.upsert_all([{ id: key(10), tenant:, name: "desk", stock: 7 }, { id: nil, tenant:, name: "easel", stock: 2 }])
    see_products
  end
end

program :service, "limit-by-key" do
  Order.transaction do
    see Order.where(id: key(10)).limit(1).update_all(status: "paid")
    see Product.where(tenant:, name: "lamp").limit(1).update_all("stock = stock - 1")
    see Order.where(id: key(20)).limit(1).delete_all
  end
end

program :service, "optimistic-lock" do
  current, stale = Array.new(2) { Customer.find(key(10)) }
  current.update!(balance: 70)
  begin
    stale.update!(balance: 40)
  rescue ActiveRecord::StaleObjectError
    see "stale"
  end
  see current.version
end

program :service, "pessimistic-lock" do
  customer = Customer.find(key(20))
  customer.with_lock do
    customer.update!(balance: customer.balance - 30)
    see id(customer.orders.create!(tenant:, name: "locked")), customer.balance
  end
end

# Both statements find some products by their unique key, and add others.
program :exclusive, "bulk-upsert" do
  Product.transaction do
    Product.upsert_all(%w[desk easel lamp mirror].map { |name| { tenant:, name:, stock: 7 } })
    Product.insert_all(%w[rug shelf].map { |name| { tenant:, name:, stock: 3 } })
    see_products
  end
end

program :exclusive, "nested" do
  Customer.transaction do
    customer = Customer.create!(tenant:, name: "Eve")
    Order.transaction(requires_new: true) do
      Order.create!(tenant:, name: "declined", customer_id: customer.id)
      raise ActiveRecord::Rollback
    end
    kept = Order.transaction(requires_new: true) { Order.create!(tenant:, name: "kept", customer_id: customer.id) }
    see id(customer), id(kept)
  end
end

program :migration, "migrate" do
  context = ActiveRecord::MigrationContext.new("migrations", ActiveRecord::SchemaMigration)
  see context.migrate.map(&:version), context.current_version
end
