-- The call of `quorate bench gateway` in PostgreSQL; gateway.sh has the contract. A command updates one user's row and
-- appends one event, which is its audit record and its idempotency record. No row is shared between users.
create table price(model text primary key, input bigint not null, output bigint not null);
insert into price select 'model-' || m, 150 * (m + 1), 600 * (m + 1) from generate_series(0, 19) m;

-- Spare room in each page, and no index on a changing column, keep updates heap-only.
create table account(
  id int primary key, month_limit bigint not null, day_limit bigint not null, per_minute bigint not null,
  month_used bigint not null default 0, day_used bigint not null default 0, held bigint not null default 0,
  tokens float8 not null default 0, updated_at timestamptz not null default 'epoch',
  holds uuid[] not null default '{}'
) with (fillfactor = 50);
insert into account select u, 3e15, 2e15, 6e9 from generate_series(1, :users) u;

create type kind as enum ('hold', 'commit', 'expiry');
create table event(key uuid, kind kind, account int, at timestamptz, input bigint, output bigint, result bigint,
                   model text, actor text default current_user, primary key (key, kind));

-- The planner inlines these two.
create function in_window(unit text, used bigint, since timestamptz, t timestamptz) returns bigint language sql stable
  return case when date_trunc(unit, t) <= since then used else 0 end;
create function refilled(tokens float8, per_minute bigint, elapsed interval) returns float8 language sql immutable
  return least(per_minute, tokens + per_minute * greatest(0, date_part('epoch', elapsed)) / 60);

create function gateway_hold(k uuid, who int, label text, i bigint, o bigint, t timestamptz default now())
returns bigint language plpgsql as $$
declare cost bigint; a account; freed record;
begin
  insert into event select k, 'hold', who, t, i, o, i * input + o * output, label from price where model = label
    on conflict do nothing returning result into cost;
  if not found then
    return coalesce((select case when (account, model, input, output) = (who, label, i, o) then result else -4 end
                     from event where key = k and kind = 'hold'), -5);
  end if;
  for attempt in 1..2 loop
    update account set
        month_used = in_window('month', month_used, updated_at, t), day_used = in_window('day', day_used, updated_at, t),
        tokens = refilled(tokens, per_minute, t - updated_at) - o, updated_at = greatest(updated_at, t),
        held = held + cost, holds = holds || k
      where id = who and in_window('month', month_used, updated_at, t) + held + cost <= month_limit
        and in_window('day', day_used, updated_at, t) + held + cost <= day_limit
        and refilled(tokens, per_minute, t - updated_at) >= o;
    if found then return cost; end if;

    -- Holds expire only when their room is needed, so a grant pays nothing for expiry.
    select * into a from account where id = who for update;
    for freed in
      insert into event select key, 'expiry', who, t, input, output, result, model from event
        where key = any(a.holds) and kind = 'hold' and at + interval '10 minutes' <= t returning key, result
    loop
      update account set held = held - freed.result, holds = array_remove(holds, freed.key) where id = who;
    end loop;
  end loop;
  update event set result = case
      when a.id is null then -5
      when in_window('month', a.month_used, a.updated_at, t) + a.held + cost > a.month_limit then -1
      when in_window('day', a.day_used, a.updated_at, t) + a.held + cost > a.day_limit then -2
      when refilled(a.tokens, a.per_minute, t - a.updated_at) < o then -3
      else -1 end
    where key = k and kind = 'hold' returning result into cost;
  return cost;
end $$;

create function gateway_commit(k uuid, i bigint, o bigint, t timestamptz default now())
returns bigint language plpgsql as $$
declare h event; cost bigint;
begin
  select * into h from event where key = k and kind = 'hold';
  if not found or h.result < 0 then return -5; end if;
  insert into event select k, 'commit', h.account, t, i, o, i * input + o * output, model from price where model = h.model
    on conflict do nothing returning result into cost;
  if not found then
    return (select case when (input, output) = (i, o) then result else -4 end from event where key = k and kind = 'commit');
  end if;
  update account set
      month_used = in_window('month', month_used, updated_at, t) + cost,
      day_used = in_window('day', day_used, updated_at, t) + cost,
      tokens = refilled(tokens, per_minute, t - updated_at) - o + h.output * (k = any(holds))::int,
      held = held - h.result * (k = any(holds))::int, holds = array_remove(holds, k), updated_at = greatest(updated_at, t)
    where id = h.account;
  return cost;
end $$;

vacuum analyze account, price;
