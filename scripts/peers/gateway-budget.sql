-- Adds one monthly budget above all users to gateway.sql. Its row stays locked until a command is replicated.
create table total(month_limit bigint not null, month_used bigint not null default 0, held bigint not null default 0,
                   updated_at timestamptz not null default 'epoch') with (fillfactor = 10);
insert into total values (3e15);

-- A trigger that returns null skips the user's update, which denies the hold.
create function charge_total() returns trigger language plpgsql as $$
begin
  update total set
      month_used = in_window('month', month_used, updated_at, new.updated_at)
        + new.month_used - in_window('month', old.month_used, old.updated_at, new.updated_at),
      held = held + new.held - old.held, updated_at = greatest(updated_at, new.updated_at)
    where new.held <= old.held
      or in_window('month', month_used, updated_at, new.updated_at) + held + new.held - old.held <= month_limit;
  return case when found then new end;
end $$;
create trigger charge_total before update on account for each row execute function charge_total();
