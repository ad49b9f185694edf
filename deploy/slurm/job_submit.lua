-- Holds every job until the controller has a grant for it; see docs/integrations/slurm.md.
-- It runs under slurmctld's locks, so it never calls the ledger.
-- If you already have a job_submit.lua, rename the two slurm_job_* functions below, and end yours by returning their
-- results.

-- A job is held by adding 100 years to its begin time, as in squeue.py. Priority 0 would not do: the owner can release
-- a job that was submitted with --hold, and a later hold by the owner or an administrator would be lost.
local CENTURY = 36525 * 24 * 3600
local GRANTED = "quorate: granted "
local PENDING = 0

local function hold(request)
    if request.begin_time < CENTURY then
        request.begin_time = math.max(request.begin_time, 0) + CENTURY
    end
end

local function is_grant(comment)
    return (comment or ""):sub(1, #GRANTED) == GRANTED
end

-- The same text as Job.shape in squeue.py.
local function shape(job)
    local parts = {}
    for _, field in ipairs({"account", "partition", "tres_fmt_req_str", "tres_per_job", "tres_per_node", "tres_per_task"}) do
        parts[#parts + 1] = job[field] ~= "" and job[field] or nil
    end
    return table.concat(parts, " ")
end

function slurm_job_submit(request)
    hold(request)
    request.admin_comment = "quorate: held"
    return slurm.SUCCESS
end

function slurm_job_modify(request, job)
    -- The tasks of an array share one request, which still has the change for the previous task.
    if request.begin_time == CENTURY then
        request.begin_time = 0
    end
    if job.job_state % 256 ~= PENDING then
        return slurm.SUCCESS
    end
    -- Only administrators can set this comment. A grant is void if the job has changed since the controller read it.
    if is_grant(request.admin_comment) then
        return request.admin_comment == GRANTED .. shape(job) and slurm.SUCCESS or slurm.ESLURM_ACCESS_DENIED
    end
    -- Any change may enlarge a granted job, so the controller has to look at it again.
    if request.begin_time ~= 0 or is_grant(job.admin_comment) then
        hold(request)
    end
    return slurm.SUCCESS
end
