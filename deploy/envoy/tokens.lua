-- Turns the usage that the filters of envoy.yaml extract into the metadata quorate:tokens. See
-- docs/integrations/envoy.md. No script runs after a hang-up, so that value is always what the call costs if it ends
-- now.
local BYTES_PER_TOKEN = 4
local MAX_PROMPT_TOKENS = 200000
-- The model may have run.
local TIMEOUTS = {[408] = true, [504] = true, [524] = true}
local STORED = {"/responses/", "/chat/completions", "/conversations/", "/batches", "/files", "/models$", "/models/"}
local METADATA_UPDATE = '^%s*{%s*"metadata"%s*:%s*{[^{}]*}%s*}%s*$'
local TOKEN_COUNTERS = {"/messages/count_tokens$", "/responses/input_tokens$"}
local TEXT_FIELDS = {"content", "text", "delta", "arguments", "partial_json", "thinking", "reasoning_content"}

local function get(handle)
  return handle:streamInfo():dynamicMetadata():get("quorate") or {}
end

local function set(handle, key, value)
  handle:streamInfo():dynamicMetadata():set("quorate", key, value)
end

local function bytes(buffer)
  return buffer and buffer:getBytes(0, buffer:length()) or ""
end

local function matches(text, patterns)
  for _, pattern in ipairs(patterns) do
    if text:find(pattern) then return true end
  end
  return false
end

local function prompt_tokens(body)
  -- The size of an attachment says little about its tokens.
  local text = body:gsub(";base64,[%w+/=\\]*", ""):gsub('"data"%s*:%s*"[%w+/=\\]*"', "")
  return math.min(math.ceil(#text / BYTES_PER_TOKEN), MAX_PROMPT_TOKENS)
end

local function streamed_tokens(line)
  if not matches(line, {'"delta"', '"choices"'}) then return 0 end
  local unescaped, size = line:gsub("\\u%x%x%x%x", "___"):gsub("\\.", "_"), 0
  for _, field in ipairs(TEXT_FIELDS) do
    for text in unescaped:gmatch('"' .. field .. '"%s*:%s*"([^"]*)"') do size = size + #text end
  end
  return size > 0 and math.max(1, size / BYTES_PER_TOKEN) or 0
end

-- Edits the text, since encoding it again would reorder schemas and round large integers.
local function with_usage(body)
  local function blank(text)
    if text ~= '"stream_options"' then return ("_"):rep(#text) end
  end
  local top_level = body:gsub("\\.", "__"):gsub('"[^"]*"', blank):gsub("{", "_", 1):gsub("%b{}", blank)
  local option = '"stream_options":{"include_usage":true}'
  local first, last = top_level:find('"stream_options"%s*:%s*[%w_]+')
  if first then return body:sub(1, first - 1) .. option .. body:sub(last + 1) end
  return (body:gsub("}%s*$", "," .. option .. "}"))
end

local function tokens(call, streamed)
  local function count(key)
    return math.max(tonumber(call[key]) or 0, tonumber(call["start_" .. key]) or 0)
  end
  -- Anthropic has no total, and its input excludes the cache.
  local input = count("input") + count("cache_write") + count("cache_read")
  local total = math.max(count("total"), call.output and input + count("output") or 0)
  if total > 0 then return total end
  if call.error and streamed == 0 then return 0 end
  if input > 0 then return math.ceil(input + streamed) end
  return math.max(call.minimum, math.ceil((call.prompt or 0) + streamed))
end

function envoy_on_request(handle)
  local headers, call = handle:headers(), get(handle)
  local path = headers:get(":path"):match("^[^?]*"):gsub("/$", ""):gsub("%%(%x%x)", function(hex)
    return string.char(tonumber(hex, 16))
  end)
  local is_post = headers:get(":method") == "POST"
  -- An image has a background too, such as "transparent".
  if is_post and (call.background and not path:find("/images/") or path:find("/batches$")) then
    set(handle, "tokens", 0)
    handle:respond({[":status"] = "400", ["content-type"] = "application/json"},
      '{"error":{"type":"invalid_request_error","message":"This gateway cannot meter background calls and batches."}}')
  end
  -- The filters cannot read a compressed response.
  headers:replace("accept-encoding", "identity")
  -- Other uploads are not buffered.
  local buffer = (call.stream ~= nil or not is_post) and handle:body()
  local body = bytes(buffer)
  -- A stored response repeats usage that is already charged.
  local is_stored = matches(path, STORED) and (not is_post and body == "" or body:find(METADATA_UPDATE) ~= nil)
  local is_free = is_stored or matches(path, TOKEN_COUNTERS)
  if not is_free then
    set(handle, "prompt", prompt_tokens(body))
    if call.stream == true and call.include_usage ~= true and path:find("/completions$") then
      local length = buffer:setBytes(with_usage(body))
      handle:headers():replace("content-length", length)
      set(handle, "hides_usage", true)
    end
  end
  set(handle, "is_stored", is_stored)
  set(handle, "minimum", is_free and 0 or tonumber(handle:metadata():get("estimate")))
  set(handle, "tokens", tokens(get(handle), 0))
end

local function follow_stream(handle, hides_usage, is_final)
  local pending, streamed = "", 0
  for chunk in handle:bodyChunks() do
    local text = pending .. bytes(chunk)
    -- Some backends end without a newline.
    local lines = text:sub(-12) == "data: [DONE]" and text .. "\n" or text:match("^.*\n") or ""
    pending = text:sub(#lines + 1)
    lines = lines:gsub("[^\n]*\n[\r\n]*", function(line)
      streamed = streamed + streamed_tokens(line)
      -- A client that did not ask for usage may read choices[0] of every event.
      if hides_usage and line:find('"choices"%s*:%s*%[%s*%]') and line:find('"total_tokens"') then return "" end
    end)
    if hides_usage then chunk:setBytes(lines) end
    if not is_final then set(handle, "tokens", tokens(get(handle), streamed)) end
  end
end

function envoy_on_response(handle)
  local headers, call = handle:headers(), get(handle)
  -- A denied request has spent no estimate, so it must get no refund.
  if not call.minimum then return end
  local status = tonumber(headers:get(":status"))
  -- Envoy's own errors lack this header, and can follow a model's work.
  if status >= 300 and not TIMEOUTS[status] and headers:get("x-envoy-upstream-service-time") then call.error = true end
  local final = tonumber(headers:get("x-tokens-used") or "")
  if not (final and final >= 0 and final <= 1e9) then final = call.is_stored and 0 or nil end
  set(handle, "tokens", final or tokens(call, 0))
  if status < 300 and (headers:get("content-type") or ""):find("^text/event%-stream") then
    if call.hides_usage then headers:remove("content-length") end
    follow_stream(handle, call.hides_usage, final ~= nil)
  end
end
