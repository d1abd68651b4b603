-- Statements as ORMs send them, for orm.py: as text, with all columns of wide tables by their quoted names.
-- `sysbench orm.lua prepare`, then `sysbench orm.lua --pattern=NAME run`.

sysbench.cmdline.options = { pattern = { "the name of the pattern", "" } }

local ROWS = 3000
local TABLES = { "shop_order", "shop_customer", "shop_address", "shop_product", "shop_supplier" }

-- Each table has these fields four times.
local FIELDS = {
  { "quantity", "INT", "123456" },
  { "description", "VARCHAR(100)", "'some text of a usual length'" },
  { "changed_at", "DATETIME(6)", "'2024-03-04 10:11:12.123456'" },
  { "amount", "DECIMAL(10,2)", "'1234.50'" },
  { "is_active", "BOOL", "1" },
}

-- Joins what `format` returns for the name, the type and the value of each column.
local function list(format)
  local items = {}
  for copy = 1, 4 do
    for _, field in ipairs(FIELDS) do
      items[#items + 1] = format("`" .. field[1] .. "_" .. copy .. "`", field[2], field[3])
    end
  end
  return table.concat(items, ", ")
end

local NAMES = list(function(name) return name end)
local VALUES = list(function(_, _, value) return value end)
local ASSIGNMENTS = list(function(name, _, value) return name .. " = " .. value end)

-- Returns a query of the first tables, each of which refers to the next.
local function joined(count)
  local columns, from = {}, "`shop_order`"
  for at = 1, count do
    local name = "`" .. TABLES[at] .. "`"
    columns[at] = name .. ".`id`, " .. list(function(column) return name .. "." .. column end)
    if at > 1 then
      from = string.format("%s INNER JOIN %s ON (`%s`.`next_id` = %s.`id`)", from, name, TABLES[at - 1], name)
    end
  end
  return "SELECT " .. table.concat(columns, ", ") .. " FROM " .. from
end

local ORDERS, RELATED = joined(1), joined(#TABLES)

local function any(count)
  return sysbench.rand.uniform(1, count or ROWS)
end

local patterns = {
  get = function()
    db:query(ORDERS .. " WHERE `shop_order`.`id` = " .. any() .. " LIMIT 21")
  end,
  related = function()
    db:query(RELATED .. " WHERE `shop_order`.`id` = " .. any() .. " LIMIT 21")
  end,
  page = function()
    db:query(ORDERS .. " WHERE `shop_order`.`id` > " .. any(ROWS - 50) .. " ORDER BY `shop_order`.`id` LIMIT 50")
  end,
  prefetch = function()
    local ids = {}
    for at = 1, 20 + any(10) do
      ids[at] = any()
    end
    db:query(ORDERS .. " WHERE `shop_order`.`id` IN (" .. table.concat(ids, ", ") .. ")")
  end,
  subquery = function()
    db:query(ORDERS .. " WHERE (`shop_order`.`id` = " .. any() .. " AND EXISTS(SELECT 1 AS `a` FROM `shop_customer` U0"
      .. " WHERE (U0.`id` = (`shop_order`.`next_id`) AND U0.`quantity_1` > " .. any() .. ") LIMIT 1))")
  end,
  create = function()
    db:query("INSERT INTO `shop_log` (`next_id`, " .. NAMES .. ") VALUES (" .. any() .. ", " .. VALUES .. ")")
  end,
  save = function()
    db:query("UPDATE `shop_log` SET `next_id` = " .. any() .. ", " .. ASSIGNMENTS .. " WHERE `shop_log`.`id` = " .. any())
  end,
  -- A request of a PHP program, which has a connection of its own.
  visit = function()
    local connection = driver:connect()
    connection:query("SET NAMES utf8mb4")
    for _, name in ipairs(TABLES) do
      connection:query(ORDERS:gsub("shop_order", name) .. " WHERE `id` = " .. any())
    end
    connection:disconnect()
  end,
}

function prepare()
  local connection = sysbench.sql.driver():connect()
  for _, name in ipairs({ "shop_log", unpack(TABLES) }) do
    local columns = list(function(column, type) return column .. " " .. type .. " NOT NULL" end)
    connection:query("CREATE TABLE " .. name .. " (id BIGINT AUTO_INCREMENT PRIMARY KEY, next_id BIGINT, " .. columns .. ")")
    connection:bulk_insert_init("INSERT INTO " .. name .. " VALUES")
    for id = 1, ROWS do
      connection:bulk_insert_next(string.format("(%d, %d, %s)", id, any(), VALUES))
    end
    connection:bulk_insert_done()
  end
end

function thread_init()
  driver = sysbench.sql.driver()
  db = driver:connect()
  run = assert(patterns[sysbench.opt.pattern], "there is no such pattern")
end

function event()
  run()
end
