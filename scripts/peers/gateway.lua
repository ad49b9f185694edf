#!lua name=gateway
-- The call of `quorate bench gateway` in Redis; gateway.sh has the contract. An account and a call are one MessagePack
-- array each, and the stream `events` is the audit record. Lua's numbers are exact up to 9 million dollars.
local TTL, DAY = 600, 86400
local MONTH_LIMIT, DAY_LIMIT, PER_MINUTE, MONTH_USED, DAY_USED, TOKENS, UPDATED_AT, HOLDS = 1, 2, 3, 4, 5, 6, 7, 8

local function load(key)
  local packed = redis.call('GET', key)
  return packed and cmsgpack.unpack(packed)
end

local function time(given)
  if given then return tonumber(given) end
  local now = redis.call('TIME')
  return now[1] + now[2] / 1e6
end

-- Months since March 1968, valid until 2100.
local function month(day)
  local quarters = 4 * (day + 671) + 3
  return 12 * math.floor(quarters / 1461) + math.floor((5 * math.floor(quarters % 1461 / 4) + 2) / 153)
end

local function audit(...) redis.call('XADD', 'events', '*', 'event', cmsgpack.pack('gateway', ...)) end

-- Rolls the windows, refills the bucket and expires holds. Returns the cost that is still held.
local function advance(account, now)
  now = math.max(now, account[UPDATED_AT])
  local today, last = math.floor(now / DAY), math.floor(account[UPDATED_AT] / DAY)
  if today > last then
    account[DAY_USED] = 0
    if month(today) > month(last) then account[MONTH_USED] = 0 end
  end
  local refill = account[PER_MINUTE] * (now - account[UPDATED_AT]) / 60
  account[TOKENS], account[UPDATED_AT] = math.min(account[PER_MINUTE], account[TOKENS] + refill), now
  local held = 0
  for key, hold in pairs(account[HOLDS]) do
    local cost, expires_at = unpack(hold)
    if expires_at > now then
      held = held + cost
    else
      account[HOLDS][key] = nil
      audit('expiry', key)
    end
  end
  return held
end

redis.register_function('gateway_hold', function(_, args)
  local key, user, model, input, output = args[1], args[2], args[3], tonumber(args[4]), tonumber(args[5])
  local call = load('call:' .. key)
  if call then return call[1] == user and call[2] == model and call[3] == input and call[4] == output and call[5] or -4 end
  local account, price, now = load('user:' .. user), load('price:' .. model), time(args[6])
  if not account or not price then return -5 end
  local held, result = advance(account, now), input * price[1] + output * price[2]
  if account[MONTH_USED] + held + result > account[MONTH_LIMIT] then
    result = -1
  elseif account[DAY_USED] + held + result > account[DAY_LIMIT] then
    result = -2
  elseif account[TOKENS] < output then
    result = -3
  else
    account[TOKENS], account[HOLDS][key] = account[TOKENS] - output, { result, now + TTL }
  end
  redis.call('SET', 'user:' .. user, cmsgpack.pack(account))
  redis.call('SET', 'call:' .. key, cmsgpack.pack({ user, model, input, output, result }), 'EX', '86400')
  audit('hold', key, user, model, input, output, result)
  return result
end)

redis.register_function('gateway_commit', function(_, args)
  local key, input, output = args[1], tonumber(args[2]), tonumber(args[3])
  local call = load('call:' .. key) or {}
  local user, model, _, held_output, result, first_input, first_output, charged = unpack(call)
  if not result or result < 0 then return -5 end
  if charged then return first_input == input and first_output == output and charged or -4 end
  local account, price = load('user:' .. user), load('price:' .. model)
  local cost = input * price[1] + output * price[2]
  advance(account, time(args[4]))
  account[TOKENS] = account[TOKENS] - output + (account[HOLDS][key] and held_output or 0)
  account[MONTH_USED], account[DAY_USED], account[HOLDS][key] = account[MONTH_USED] + cost, account[DAY_USED] + cost, nil
  call[6], call[7], call[8] = input, output, cost
  redis.call('SET', 'user:' .. user, cmsgpack.pack(account))
  redis.call('SET', 'call:' .. key, cmsgpack.pack(call), 'KEEPTTL')
  audit('commit', key, user, model, input, output, cost)
  return cost
end)

-- Arguments: the first and the last user, and their three limits.
redis.register_function('gateway_set_up', function(_, args)
  for m = 1, 20 do redis.call('SET', 'price:model-' .. m - 1, cmsgpack.pack({ 150 * m, 600 * m })) end
  local account = cmsgpack.pack({ tonumber(args[3]), tonumber(args[4]), tonumber(args[5]), 0, 0, 0, 0, {} })
  for user = tonumber(args[1]), tonumber(args[2]) do redis.call('SET', 'user:' .. user, account) end
end)
