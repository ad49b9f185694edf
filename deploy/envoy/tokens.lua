-- Turns the usage that the filters of envoy.yaml extract into the metadata quorate:tokens. See
-- docs/integrations/envoy.md. No script runs after a hang-up, so that value is always what the call costs if it ends
-- now.
local BYTES_PER_TOKEN = 4
local MAX_PROMPT_TOKENS = 200000
-- The model may have run.
local TIMEOUTS = {[408] = true, [504] = true, [524] = true}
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

local function prompt_tokens(body)
  -- The size of an attachment says little about its tokens.
  local text = body:gsub(";base64,[%w+/=\\]*", "")
  for _, field in ipairs({"data", "bytes"}) do text = text:gsub('"' .. field .. '"%s*:%s*"[%w+/=\\_-]*"', "") end
  return math.min(math.ceil(#text / BYTES_PER_TOKEN), MAX_PROMPT_TOKENS)
end

local function text_tokens(json, fields)
  local unescaped, size = json:gsub("\\u%x%x%x%x", "___"):gsub("\\.", "_"), 0
  for _, field in ipairs(fields) do
    for text in unescaped:gmatch('"' .. field .. '"%s*:%s*"([^"]*)"') do size = size + #text end
  end
  return size / BYTES_PER_TOKEN
end

local function streamed_tokens(line)
  local count = matches(line, {'"delta"', '"choices"', '"candidates"'}) and text_tokens(line, TEXT_FIELDS) or 0
  return count > 0 and math.max(1, count) or 0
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
  return math.max(call.minimum, math.ceil((call.prompt or 0) + streamed)), true
end

function envoy_on_request(handle)
  local headers, call = handle:headers(), get(handle)
  -- The query can hold an API key.
  local raw_path = headers:get(":path"):match("^[^?]*")
  local path = raw_path:gsub("/$", ""):gsub("%%(%x%x)", function(hex)
    return string.char(tonumber(hex, 16))
  end)
  local method = headers:get(":method")
  local is_post = method == "POST"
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
    or method == "PATCH" and path:find("/cachedContents/") ~= nil
  local is_free = is_stored or matches(path, TOKEN_COUNTERS)
  if not is_free then
    set(handle, "prompt", prompt_tokens(body))
    if call.stream == true and call.include_usage ~= true and path:find("/completions$") then
      local length = buffer:setBytes(with_usage(body))
      handle:headers():replace("content-length", length)
      set(handle, "hides_usage", true)
    end
  end
  set(handle, "path", raw_path)
  set(handle, "has_array", matches(path, {":streamGenerateContent$", ":predict$"}))
  set(handle, "is_stored", is_stored)
  set(handle, "minimum", is_free and 0 or tonumber(handle:metadata():get("estimate")))
  set(handle, "tokens", (tokens(get(handle), 0)))
end

-- Each reader takes the unread text of a response. It returns the tokens of the output that it read, and the rest.
local function read_sse(_, text, chunk, hides_usage)
  local streamed = 0
  -- Some backends end without a newline.
  local lines = text:sub(-12) == "data: [DONE]" and text .. "\n" or text:match("^.*\n") or ""
  local visible = lines:gsub("[^\n]*\n[\r\n]*", function(line)
    streamed = streamed + streamed_tokens(line)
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
  if not call.minimum then return end
  local status, kind = tonumber(headers:get(":status")), headers:get("content-type") or ""
  -- Envoy's own errors lack this header, and can follow a model's work.
  if status >= 300 and not TIMEOUTS[status] and headers:get("x-envoy-upstream-service-time") then call.error = true end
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
  end
  if lacks_usage and charged > 0 and not (final or call.error) then
    handle:logWarn(("No usage in the answer to %s: charged %d tokens"):format(call.path, charged))
  end
end
