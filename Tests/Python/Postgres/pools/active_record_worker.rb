# A worker for test_pools.py, with ActiveRecord.
require "active_record"

ActiveRecord::Base.establish_connection(adapter: "postgresql", database: "shop", pool: 6)

class Order < ActiveRecord::Base; end

is_over = false
workers = Array.new(3) do
  Thread.new do
    orders = 0
    until is_over
      ActiveRecord::Base.connection_pool.with_connection { Order.find(Order.create!(client: "activerecord").id) }
      orders += 1
      sleep 0.03
    end
    orders
  end
end
$stdin.read
is_over = true
puts workers.sum(&:value)
