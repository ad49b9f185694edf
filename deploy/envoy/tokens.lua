-- Counts the tokens of a model call; see docs/integrations/envoy.md. envoy.yaml runs this script twice:
--
-- 1. Before admission, it estimates the prompt, without attachments, and stores that in the metadata quorate:estimate.
-- 2. After admission, it turns the usage that the filters extract into quorate:tokens. No script runs after a hang-up,
--    so that value always says what the call costs if it ends now.
local BYTES_PER_TOKEN = 4
local MAX_PROMPT_TOKENS = 200000
local MIN_ATTACHMENT_BYTES = 1000
local TEXT_KEYS = {'"content"[%s:]*"$', '"text"[%s:]*"$', '"prompt"[%s:]*"$', '"input"[%s:]*"$'}
-- The call was cut short, so the model may have run.
local REQUEST_TIMEOUT = 408
local STORED = {
  "/responses/", "/chat/completions", "/conversations/", "/batches", "/files", "/models$", "/models/",
  "/cachedContents",
}
local METADATA_UPDATE = '^%s*{%s*"metadata"%s*:%s*{[^{}]*}%s*}%s*$'
local TOKEN_COUNTERS = {
  "/messages/count_tokens$", "/responses/input_tokens$", ":countTokens$", ":computeTokens$", "/count%-tokens$",
  "/count%-tokens:rawPredict$",
}
local TEXT_FIELDS = {"content", "text", "delta", "arguments", "partial_json", "thinking", "reasoning_content"}
local BEDROCK_TEXT_FIELDS = {"input", "generation", "outputText", unpack(TEXT_FIELDS)}
local BEDROCK_HEADERS = {
  input = "input", output = "output", cache_write = "cache-write-input", cache_read = "cache-read-input",
}
local USAGE_FIELDS = {
  total_tokens = "total", totalTokens = "total", totalTokenCount = "total", input_tokens = "input",
  output_tokens = "output", cache_creation_input_tokens = "cache_write", cache_read_input_tokens = "cache_read",
}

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

local function header_count(headers, name)
  local count = tonumber(headers:get(name) or "")
  if count and count >= 0 and count <= 1e9 then return count end
end

local function unescaped(json)
  return (json:gsub("\\u%x%x%x%x", "___"):gsub("\\.", "_"))
end

local function prompt_tokens(body)
  -- The size of an attachment says little about its tokens.
  local text = body:gsub(";base64,[%w+/=\\]*", "")
  for _, field in ipairs({"data", "bytes"}) do text = text:gsub('"' .. field .. '"%s*:%s*"[%w+/=\\_-]*"', "") end
  -- APIs have many other fields for attachments, so a long base64 string counts only in a text field.
  text = text:gsub('()"([%w+/=\\_-]*)"', function(at, value)
    if #value < MIN_ATTACHMENT_BYTES or matches(text:sub(math.max(at - 40, 1), at), TEXT_KEYS) then return end
    -- Text without spaces has escapes, and base64 only that of the slash.
    if not value:find("\\[^/]") then return '""' end
  end)
  return math.min(math.ceil(#unescaped(text) / BYTES_PER_TOKEN), MAX_PROMPT_TOKENS)
end

local function text_tokens(json, fields)
  local plain, size = unescaped(json), 0
  for _, field in ipairs(fields) do
    for text in plain:gmatch('"' .. field .. '"%s*:%s*"([^"]*)"') do size = size + #text end
  end
  return size / BYTES_PER_TOKEN
end

local function streamed_tokens(line)
  local count = matches(line, {'"delta"', '"choices"', '"candidates"'}) and text_tokens(line, TEXT_FIELDS) or 0
  return count > 0 and math.max(1, count) or 0
end

local function decode_hex(hex)
  return string.char(tonumber(hex, 16))
end

-- The members of a JSON object as text, where each begins, and where the object ends. The last of a name counts.
-- Envoy's own parser rejects what backends accept, such as a lone surrogate or an integer of 2^63.
local function members(json)
  local text, values, starts, depth, at, name = (json or ""):gsub("\\.", "__"), {}, {}, 0, 0, nil
  repeat
    at = text:find(depth == 1 and '["{}%[%],]' or '["{}%[%]]', at + 1)
    if not at then return {} end
    local char = text:sub(at, at)
    if char == '"' then
      local close = text:find('"', at + 1, true) or #text
      local start = depth == 1 and text:match("^%s*:%s*()", close + 1)
      if start then
        name = json:sub(at + 1, close - 1):gsub("\\u00(%x%x)", decode_hex)
        starts[name] = start
      end
      at = close
    elseif char == "{" or char == "[" then
      depth = depth + 1
    else
      if depth == 1 and name then values[name], name = json:sub(starts[name], at - 1):match("^.*%S"), nil end
      if char ~= "," then depth = depth - 1 end
    end
  until depth <= 0
  return values, starts, at
end

-- Edits the text, since encoding it again would reorder schemas and round large integers.
local function with_member(json, name, value)
  local values, starts, close = members(json)
  if values[name] then return json:sub(1, starts[name] - 1) .. value .. json:sub(starts[name] + #values[name]) end
  return json:sub(1, close - 1) .. (next(values) and ',"' or '"') .. name .. '":' .. value .. json:sub(close)
end

local function with_usage(body, options)
  options = options and options:find("^{") and options or "{}"
  return with_member(body, "stream_options", with_member(options, "include_usage", "true"))
end

-- For an answer that Envoy's parser may have rejected. A caller can cause that, since answers repeat its tools.
local function scan_usage(handle, json)
  local answer = members(json)
  if answer.response then answer = members(answer.response) end
  for field, count in pairs((members(answer.usage or answer.usageMetadata))) do
    if USAGE_FIELDS[field] and count:find("^%d+$") then set(handle, USAGE_FIELDS[field], tonumber(count)) end
  end
end

-- The second result is true if the call reported no usage.
local function tokens(call, streamed)
  local function count(key)
    return math.max(tonumber(call[key]) or 0, tonumber(call["start_" .. key]) or 0)
  end
  -- Anthropic has no total, and its input excludes the cache.
  local input = count("input") + count("cache_write") + count("cache_read")
  local total = math.max(count("total"), call.output and input + count("output") or 0)
  -- Gemini's embeddings and early events count only the input.
  if count("gemini_input") >= math.max(total, 1) then return math.ceil(count("gemini_input") + streamed) end
  if total > 0 then return total end
  if call.error and streamed == 0 then return 0 end
  if input > 0 then return math.ceil(input + streamed) end
  return math.max(tonumber(call.estimate) or 0, math.ceil((call.prompt or 0) + streamed)), true
end

local function target(handle)
  -- The query can hold an API key.
  local raw_path = handle:headers():get(":path"):match("^[^?]*")
  return handle:headers():get(":method"), raw_path:gsub("/$", ""):gsub("%%(%x%x)", decode_hex), raw_path
end

local function request_body(handle)
  -- Backends read JSON under other content types too. Other uploads are not buffered.
  local kind = (handle:headers():get("content-type") or ""):lower()
  local may_be_json = kind == "" or matches(kind, {"^application/", "^text/"})
  return (may_be_json or handle:headers():get(":method") ~= "POST") and handle:body()
end

local function measure(handle)
  local method, path = target(handle)
  local body = bytes(request_body(handle))
  -- A stored response repeats usage that is already charged.
  local is_stored = matches(path, STORED) and (method ~= "POST" and body == "" or body:find(METADATA_UPDATE) ~= nil)
    or method == "PATCH" and path:find("/cachedContents/") ~= nil
  local is_free = is_stored or matches(path, TOKEN_COUNTERS)
  local minimum = is_free and 0 or tonumber(handle:metadata():get("estimate"))
  set(handle, "is_stored", is_stored)
  set(handle, "minimum", minimum)
  if is_free then return end
  local prompt = prompt_tokens(body)
  set(handle, "prompt", prompt)
  -- A descriptor takes only text.
  set(handle, "estimate", tostring(prompt > 0 and prompt or minimum))
end

function envoy_on_request(handle)
  if not get(handle).minimum then measure(handle) end
  if handle:metadata():get("before_admission") then return end
  local method, path, raw_path = target(handle)
  local buffer = request_body(handle)
  local body = bytes(buffer)
  local request = members(body)
  -- An image has a background too, such as "transparent".
  local is_background = not (matches(request.background or "null", {"^null$", "^false$"}) or path:find("/images/"))
  if method == "POST" and (is_background or path:find("/batches$")) then
    set(handle, "tokens", 0)
    handle:respond({[":status"] = "400", ["content-type"] = "application/json"},
      '{"error":{"type":"invalid_request_error","message":"This gateway cannot meter background calls and batches."}}')
  end
  -- The filters cannot read a compressed response.
  handle:headers():replace("accept-encoding", "identity")
  local options = request.stream_options
  if request.stream == "true" and members(options).include_usage ~= "true" and path:find("/completions$") then
    local length = buffer:setBytes(with_usage(body, options))
    handle:headers():replace("content-length", length)
    set(handle, "hides_usage", true)
  end
  set(handle, "path", raw_path)
  set(handle, "has_array", matches(path, {":streamGenerateContent$", ":predict$"}))
  set(handle, "tokens", (tokens(get(handle), 0)))
end

-- Each reader takes the unread text of a response. It returns the tokens of the output that it read, and the rest.
local function read_sse(handle, text, chunk, hides_usage)
  local streamed = 0
  -- Some backends end without a newline.
  local lines = text:sub(-12) == "data: [DONE]" and text .. "\n" or text:match("^.*\n") or ""
  local visible = lines:gsub("[^\n]*\n[\r\n]*", function(line)
    streamed = streamed + streamed_tokens(line)
    if line:find('"total_?[tT]oken') then scan_usage(handle, line) end
    -- A client that did not ask for usage may read choices[0] of every event.
    if hides_usage and line:find('"choices"%s*:%s*%[%s*%]') and line:find('"total_tokens"') then return "" end
  end)
  if hides_usage then chunk:setBytes(visible) end
  return streamed, text:sub(#lines + 1)
end

-- Bedrock's binary messages hold JSON, which InvokeModelWithResponseStream wraps in base64.
local function read_eventstream(handle, text)
  local whole = text:match("^.*}") or ""
  local json = whole:gsub('"bytes"%s*:%s*"([%w+/=]*)"', function(event) return handle:base64Decode(event) end)
  return text_tokens(json, BEDROCK_TEXT_FIELDS), text:sub(#whole + 1)
end

-- Envoy's filters cannot select within the arrays of Gemini's streams and Vertex AI's embeddings.
local function read_array(handle, text)
  local whole = text:match("^.*}") or ""
  for key, field in pairs({total = "totalTokenCount", gemini_input = "promptTokenCount"}) do
    for count in whole:gmatch('"' .. field .. '"%s*:%s*(%d+)') do set(handle, key, tonumber(count)) end
  end
  for count in whole:gmatch('"statistics"%s*:%s*{[^}]*"token_count"%s*:%s*(%d+)') do
    set(handle, "total", (get(handle).total or 0) + count)
  end
  if whole:find('[%[,]%s*{%s*"error"') then set(handle, "error", true) end
  return text_tokens(whole, {"text"}), text:sub(#whole + 1)
end

function envoy_on_response(handle)
  local headers, call = handle:headers(), get(handle)
  -- A denied request has spent no estimate, so it must get no refund.
  if not call.path or handle:metadata():get("before_admission") then return end
  local status, kind = tonumber(headers:get(":status")), headers:get("content-type") or ""
  -- Envoy's own errors lack this header, and can follow a model's work.
  local is_from_backend = headers:get("x-envoy-upstream-service-time")
  if status >= 300 and status ~= REQUEST_TIMEOUT and is_from_backend then call.error = true end
  -- InvokeModel's bodies differ by model, but its headers do not.
  if not (call.total or call.output) then
    for key, name in pairs(BEDROCK_HEADERS) do
      call[key] = header_count(headers, "x-amzn-bedrock-" .. name .. "-token-count") or call[key]
    end
  end
  local final = header_count(headers, "x-tokens-used") or call.is_stored and 0
  local charged, lacks_usage = tokens(call, 0)
  set(handle, "tokens", final or charged)
  if status >= 300 then return end
  local read = kind:find("^text/event%-stream") and read_sse
    or kind:find("^application/vnd%.amazon%.eventstream") and read_eventstream
    or call.has_array and read_array
  if read then
    if call.hides_usage then headers:remove("content-length") end
    local streamed, pending, count = 0, "", 0
    for chunk in handle:bodyChunks() do
      count, pending = read(handle, pending .. bytes(chunk), chunk, call.hides_usage)
      streamed, call = streamed + count, get(handle)
      charged, lacks_usage = tokens(call, streamed)
      set(handle, "tokens", final or charged)
    end
  elseif lacks_usage and kind:lower():find("^application/json") then
    scan_usage(handle, bytes(handle:body()))
    charged, lacks_usage = tokens(get(handle), 0)
    set(handle, "tokens", final or charged)
  end
  if lacks_usage and charged > 0 and not (final or call.error) then
    -- The answer is whole, and its output may be no text.
    charged = math.max(charged, call.minimum)
    set(handle, "tokens", charged)
    handle:logWarn(("No usage in the answer to %s: charged %d tokens"):format(call.path, charged))
  end
end
