// Generated from /openapi.json by `scripts/web.sh types`. Do not edit.
export type paths = Record<string, never>;
export type webhooks = Record<string, never>;
export interface components {
  schemas: {
    AccessChanged: {
      init_auth?: components["schemas"]["InitAuthRequest"];
      create_api_key?: components["schemas"]["CreateApiKeyRequest"];
      rotate_api_key?: components["schemas"]["RotateApiKeyRequest"];
      revoke_api_key?: components["schemas"]["RevokeApiKeyRequest"];
      grant_role?: components["schemas"]["GrantRoleRequest"];
      revoke_role?: components["schemas"]["RevokeRoleRequest"];
      put_role?: components["schemas"]["PutRoleRequest"];
      delete_role?: components["schemas"]["DeleteRoleRequest"];
    };
    Accrued: {
      hold_id: number;
      through?: string;
      origin?: components["schemas"]["HoldOrigin"];
    };
    AddCreditRequest: {
      request_id: string;
      scope: string;
      resource: string;
      name: string;
      amount: string;
      priority?: number;
      from?: string;
      until?: string;
      validate_only: boolean;
      discount: boolean;
      key: string;
      start_from_now_ms: number;
      until_from_now_ms: number;
    };
    AdjustQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      delta: string;
      if_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
    };
    AdvanceChannelRequest: {
      request_id: string;
      channel: string;
      through_revision: number;
      validate_only: boolean;
      key: string;
    };
    Alert: {
      scope: string;
      name: string;
      /** @enum {string} */
      kind?:
        "utilization" | "budget" | "grace" | "denials" | "forecast" | "anomaly" | "balance" | "overdue" | "increase";
      resource: string;
      warning_percent: number;
      critical_percent: number;
      hysteresis_percent?: number;
      within_ms: number;
      count: number;
      /** @enum {string} */
      severity?: "info" | "warning" | "critical";
      channels: string[];
      message: string;
    };
    AlertChecked: {
      alert_id: number;
      scope_id: number;
      resource_id: number;
    };
    AlertDeleted: {
      scope: string;
      name: string;
    };
    AlertNotice: {
      incident_id: number;
      alert_scope: string;
      alert: string;
      alert_id: number;
      scope: string;
      resource: string;
      scope_id: number;
      resource_id: number;
      /** @enum {string} */
      kind?:
        "utilization" | "budget" | "grace" | "denials" | "forecast" | "anomaly" | "balance" | "overdue" | "increase";
      /** @enum {string} */
      severity?: "info" | "warning" | "critical";
      message: string;
      used: string;
      limit: string;
      utilization: string;
      channels: string[];
      since?: string;
      test: boolean;
      window: string;
      selector: string;
    };
    AlertSilenced: {
      scope: string;
      name: string;
      until?: string;
    };
    AlertStatus: {
      alert?: components["schemas"]["Alert"];
      silenced_until?: string;
      firing: number;
      undelivered: number;
    };
    Allocation: {
      id: string;
      /** @enum {string} */
      state?: "held" | "committed" | "released" | "expired" | "waiting";
      lines: components["schemas"]["HoldLine"][];
      job: string;
      expires_at?: string;
      /** @enum {string} */
      outcome?: "granted" | "partial" | "waiting";
      granted: string[];
      warnings: components["schemas"]["Blocking"][];
      replayed: boolean;
      revision: number;
      deadline?: string;
      notice_ends_at?: string;
      lasting: boolean;
      defer_cost: boolean;
      alternative: number;
      ends_at?: string;
      name: string;
      hold_ended: boolean;
      overdraft?: components["schemas"]["Overdraft"];
      notes: string[];
    };
    Alternative: {
      lines: components["schemas"]["Line"][];
    };
    AmendCreditRequest: {
      request_id: string;
      scope: string;
      resource: string;
      name: string;
      until?: string;
      never_expires: boolean;
      void_amount: string;
      validate_only: boolean;
      key: string;
      until_from_now_ms: number;
    };
    ApiKey: {
      name: string;
      credential: string;
      created_at?: string;
      expires_at?: string;
      grants: components["schemas"]["RoleGrant"][];
      created_by: string;
      tenant: string;
      previous_expires_at?: string;
    };
    ApiKeyResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      name: string;
      token: string;
      notes: string[];
    };
    AppliedTemplate: {
      name: string;
      version: number;
    };
    ApplyAndPruneRequest: {
      request_id: string;
      plan?: components["schemas"]["Plan"];
      validate_only: boolean;
      key: string;
    };
    ApplyPlanRequest: {
      request_id: string;
      plan?: components["schemas"]["Plan"];
      validate_only: boolean;
      key: string;
    };
    ApplyPlanResponse: {
      changed: number;
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      name_warnings: string[];
      notes: string[];
      parts: number;
    };
    ApplyTemplateRequest: {
      request_id: string;
      scope: string;
      template: string;
      if_template_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
    };
    ApplyTemplateResponse: {
      template_version: number;
      changed: number;
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      notes: string[];
    };
    ApproveIncreaseRequest: {
      request_id: string;
      increase_id: number;
      amount: string;
      until?: string;
      reason: string;
      resource: string;
      validate_only: boolean;
      key: string;
      until_from_now_ms: number;
    };
    AskIncreaseRequest: {
      request_id: string;
      scope: string;
      resource: string;
      amount: string;
      reason: string;
      until?: string;
      lasting: boolean;
      until_period_end: boolean;
      window: string;
      selector: string;
      guarantee: boolean;
      validate_only: boolean;
      key: string;
      until_from_now_ms: number;
    };
    AssignedQuota: {
      resource: string;
      /** @enum {string} */
      source?: "rule" | "clamped" | "blocked" | "manual";
    };
    AssignmentRule: {
      scope: string;
      name: string;
      template: string;
      kind: string;
      pattern: string;
      selector: string;
      priority: number;
      auto_create: number;
    };
    AuditedOperation: {
      /** @enum {string} */
      kind?: "backup" | "add_node" | "promote_node" | "remove_node" | "move_node" | "archive" | "expire_archive";
      node_id: number;
      backup_revision: number;
      detail: string;
      unconfirmed: boolean;
    };
    AutoApprove: {
      up_to: string;
      for_ms: number;
    };
    Autoscale: {
      min: string;
      max: string;
      up_percent: number;
      down_percent: number;
      for_ms: number;
      step: string;
      cooldown_ms: number;
      shadow: boolean;
    };
    BackTestError: {
      mean_absolute_error: number;
      seasonal_naive_error: number;
    };
    Balance: {
      scope: string;
      resource: string;
      balance: string;
      pinned: string;
      debt: string;
      expires_at?: string;
    };
    BatchCommand: {
      tag: number;
      reserve?: components["schemas"]["ReserveRequest"];
      commit?: components["schemas"]["CommitRequest"];
      release?: components["schemas"]["ReleaseRequest"];
      renew?: components["schemas"]["RenewRequest"];
      resize?: components["schemas"]["ResizeRequest"];
      create_scope?: components["schemas"]["CreateScopeRequest"];
      update_scope?: components["schemas"]["UpdateScopeRequest"];
      move_scope?: components["schemas"]["MoveScopeRequest"];
      delete_scope?: components["schemas"]["DeleteScopeRequest"];
      register_resource?: components["schemas"]["RegisterResourceRequest"];
      set_quota?: components["schemas"]["SetQuotaRequest"];
      adjust_quota?: components["schemas"]["AdjustQuotaRequest"];
      delete_quota?: components["schemas"]["DeleteQuotaRequest"];
      lock_quota?: components["schemas"]["LockQuotaRequest"];
      unlock_quota?: components["schemas"]["UnlockQuotaRequest"];
      override_quota?: components["schemas"]["OverrideQuotaRequest"];
      cancel_schedule?: components["schemas"]["CancelScheduleRequest"];
      transfer_quota?: components["schemas"]["TransferQuotaRequest"];
      put_template?: components["schemas"]["PutTemplateRequest"];
      apply_template?: components["schemas"]["ApplyTemplateRequest"];
      apply_plan?: components["schemas"]["ApplyPlanRequest"];
      compact_events?: components["schemas"]["CompactEventsRequest"];
      upgrade_cluster?: components["schemas"]["UpgradeClusterRequest"];
      delete_resource?: components["schemas"]["DeleteResourceRequest"];
      update_cluster_settings?: components["schemas"]["UpdateClusterSettingsRequest"];
      claim_key?: components["schemas"]["ClaimKeyRequest"];
      update_resource?: components["schemas"]["UpdateResourceRequest"];
      apply_and_prune?: components["schemas"]["ApplyAndPruneRequest"];
      consume?: components["schemas"]["ConsumeRequest"];
      refund?: components["schemas"]["RefundRequest"];
      reset_quota?: components["schemas"]["ResetQuotaRequest"];
      set_price?: components["schemas"]["SetPriceRequest"];
      create_booking?: components["schemas"]["CreateBookingRequest"];
      cancel_booking?: components["schemas"]["CancelBookingRequest"];
      count_denials?: components["schemas"]["CountDenialsRequest"];
      init_auth?: components["schemas"]["InitAuthRequest"];
      create_api_key?: components["schemas"]["CreateApiKeyRequest"];
      rotate_api_key?: components["schemas"]["RotateApiKeyRequest"];
      revoke_api_key?: components["schemas"]["RevokeApiKeyRequest"];
      grant_role?: components["schemas"]["GrantRoleRequest"];
      revoke_role?: components["schemas"]["RevokeRoleRequest"];
      put_role?: components["schemas"]["PutRoleRequest"];
      delete_role?: components["schemas"]["DeleteRoleRequest"];
      put_rule?: components["schemas"]["PutRuleRequest"];
      delete_rule?: components["schemas"]["DeleteRuleRequest"];
      put_alert?: components["schemas"]["PutAlertRequest"];
      delete_alert?: components["schemas"]["DeleteAlertRequest"];
      silence_alert?: components["schemas"]["SilenceAlertRequest"];
      test_alert?: components["schemas"]["TestAlertRequest"];
      advance_channel?: components["schemas"]["AdvanceChannelRequest"];
      report_finding?: components["schemas"]["ReportFindingRequest"];
      record_operation?: components["schemas"]["AuditedOperation"];
      add_credit?: components["schemas"]["AddCreditRequest"];
      void_credit?: components["schemas"]["VoidCreditRequest"];
      extend_booking?: components["schemas"]["ExtendBookingRequest"];
      start_cost?: components["schemas"]["StartCostRequest"];
      report_lease?: components["schemas"]["ReportLeaseRequest"];
      amend_credit?: components["schemas"]["AmendCreditRequest"];
      enable_invoices?: components["schemas"]["EnableInvoicesRequest"];
      disable_invoices?: components["schemas"]["DisableInvoicesRequest"];
      close_invoices?: components["schemas"]["CloseInvoicesRequest"];
      update_hold?: components["schemas"]["UpdateHoldRequest"];
      reclaim?: components["schemas"]["ReclaimRequest"];
      ask_increase?: components["schemas"]["AskIncreaseRequest"];
      approve_increase?: components["schemas"]["ApproveIncreaseRequest"];
      deny_increase?: components["schemas"]["DenyIncreaseRequest"];
      withdraw_increase?: components["schemas"]["WithdrawIncreaseRequest"];
    };
    BatchRequest: {
      request_id: string;
      atomic: boolean;
      commands: components["schemas"]["BatchCommand"][];
      validate_only: boolean;
      key: string;
    };
    BatchResponse: {
      results: components["schemas"]["BatchResult"][];
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
    };
    BatchResult: {
      tag: number;
      code: number;
      message: string;
      reason: string;
      revision: number;
      replayed: boolean;
      reserve?: components["schemas"]["ReserveResponse"];
      commit?: components["schemas"]["CommitResponse"];
      release?: components["schemas"]["ReleaseResponse"];
      renew?: components["schemas"]["RenewResponse"];
      resize?: components["schemas"]["ResizeResponse"];
      scope?: components["schemas"]["ScopeChangeResponse"];
      quota?: components["schemas"]["QuotaChangeResponse"];
      template?: components["schemas"]["TemplateChangeResponse"];
      apply_template?: components["schemas"]["ApplyTemplateResponse"];
      apply_plan?: components["schemas"]["ApplyPlanResponse"];
      rejection?: components["schemas"]["Rejection"];
      resource?: components["schemas"]["RegisterResourceResponse"];
      compact_events?: components["schemas"]["CompactEventsResponse"];
      change?: components["schemas"]["ChangeResponse"];
      consume?: components["schemas"]["ConsumeResponse"];
      price?: components["schemas"]["SetPriceResponse"];
      booking?: components["schemas"]["CreateBookingResponse"];
      api_key?: components["schemas"]["ApiKeyResponse"];
      credit?: components["schemas"]["CreditChangeResponse"];
      lease?: components["schemas"]["ReportLeaseResponse"];
      invoices?: components["schemas"]["CloseInvoicesResponse"];
      increase?: components["schemas"]["IncreaseResponse"];
    };
    Billed: {
      customer_id: number;
      month: string;
    };
    Billing: {
      since?: string;
      due_at?: string;
      prepaid: boolean;
      lines: components["schemas"]["BillingLine"][];
    };
    BillingLine: {
      scope_id: number;
      priced_id: number;
      budget_id: number;
      held: string;
      hourly: string;
      remainder: number;
    };
    Blocking: {
      scope: string;
      resource: string;
      /** @enum {string} */
      rule?:
        | "hard_limit"
        | "burst_limit"
        | "burst_ended"
        | "soft_limit"
        | "period_limit"
        | "rate"
        | "booked"
        | "hidden"
        | "cap"
        | "guaranteed"
        | "lending_limit"
        | "earmarked"
        | "label_cap";
      limit: string;
      used: string;
      held: string;
      requested: string;
      shortfall: string;
      waiting_can_help: boolean;
      fits_at?: string;
      largest_holders: components["schemas"]["Holder"][];
      period_ends_at?: string;
      booked_at?: string;
      booking_ids: number[];
      window: string;
      selector: string;
    };
    Booking: {
      booking_id: number;
      lines: components["schemas"]["BookingLine"][];
      windows: components["schemas"]["Window"][];
      purpose: string;
      actor: string;
      lapse_after_ms: number;
      claimed: boolean;
      hold_ids: number[];
    };
    BookingCreated: {
      booking_id: number;
      lines: components["schemas"]["EventLine"][];
      windows: components["schemas"]["Window"][];
      purpose: string;
      lapse_after_ms: number;
    };
    BookingEnded: {
      booking_id: number;
      /** @enum {string} */
      cause?: "elapsed" | "lapsed" | "cancelled";
      lines: components["schemas"]["EventLine"][];
      windows_left: number;
    };
    BookingExtended: {
      booking_id: number;
      lines: components["schemas"]["EventLine"][];
      end?: string;
      previous_end?: string;
      start?: string;
    };
    BookingLine: {
      scope: string;
      resource: string;
      amount: string;
      drawn: string;
    };
    Bookmark: {
      log_time?: string;
    };
    BoundStatus: {
      name: string;
      subject: string;
      used: number;
      limit: number;
      warning: string;
    };
    BudgetExhausted: {
      scope_id: number;
      resource_id: number;
      at?: string;
    };
    CancelBookingRequest: {
      request_id: string;
      booking_id: number;
      validate_only: boolean;
      key: string;
    };
    CancelScheduleRequest: {
      request_id: string;
      scope: string;
      resource: string;
      schedule_id: number;
      if_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
    };
    CapWindow: {
      window: string;
      limit: string;
      used: string;
      available: string;
      end?: string;
      selector: string;
      value: string;
      values: number;
    };
    CaughtUp: {
      log_time?: string;
    };
    ChangeResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      notes: string[];
      returned?: components["schemas"]["Returned"];
    };
    ChannelAdvanced: {
      channel: string;
      through_revision: number;
    };
    ChannelStatus: {
      name: string;
      kind: string;
      undelivered: number;
      oldest?: string;
      cursor: number;
      dropped: number;
      breaker: string;
      last_error: string;
    };
    Charge: {
      scope_id: number;
      priced_id: number;
      budget_id: number;
      amount: string;
    };
    ChargeLine: {
      scope_id: number;
      resource_id: number;
      quantity: string;
      unit_price: string;
      cost: string;
      labels: {
        [key: string]: string;
      };
      billed?: components["schemas"]["Billed"];
      postings: components["schemas"]["Posting"][];
      revision: number;
      first_revision?: number;
      spent_at?: string;
      from?: string;
      scope: string;
      resource: string;
      refunded_quantity: string;
      refunded_cost: string;
    };
    CheckAllocationResponse: {
      allowed: boolean;
      available?: string;
      explanation: string;
      lines: components["schemas"]["CheckedLine"][];
      rejection?: components["schemas"]["Rejection"];
      warnings: components["schemas"]["Blocking"][];
      revision: number;
    };
    CheckPermissionResponse: {
      allowed: boolean;
    };
    CheckPlacementResponse: {
      candidates: components["schemas"]["PlacementCandidate"][];
      revision: number;
    };
    CheckedLine: {
      scope: string;
      resource: string;
      available?: string;
    };
    ClaimKeyRequest: {
      request_id: string;
      digest: string;
      validate_only: boolean;
      key: string;
    };
    Clock: {
      since?: string;
      ends_at?: string;
      ended: boolean;
    };
    ClockEnded: {
      scope_id: number;
      resource_id: number;
      /** @enum {string} */
      clock?: "grace" | "burst";
    };
    CloseInvoicesRequest: {
      request_id: string;
      scope: string;
      month: string;
      cursor?: number;
      validate_only: boolean;
      key: string;
    };
    CloseInvoicesResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      next_cursor?: number;
    };
    ClusterChangeResponse: Record<string, never>;
    ClusterSettings: {
      request_capacity?: number;
      key_window_ms?: number;
      key_capacity?: number;
      scope_limit?: number;
      hold_limit?: number;
      accrual_batch?: number;
      booking_horizon_ms?: number;
      waiter_limit?: number;
      backfill_window_ms?: number;
      cap_values?: number;
    };
    ClusterSettingsUpdated: {
      settings?: components["schemas"]["ClusterSettings"];
      previous?: components["schemas"]["ClusterSettings"];
    };
    ClusterUpgraded: {
      version: number;
      previous: number;
      reopened_from?: string;
      updated_resources: components["schemas"]["ResourceUpdated"][];
      monthly_tiers: boolean;
    };
    CommitRequest: {
      request_id: string;
      hold_id: number;
      lines: components["schemas"]["HoldAmount"][];
      final?: boolean;
      validate_only: boolean;
      close: boolean;
      force: boolean;
      actual: boolean;
      labels: {
        [key: string]: string;
      };
      estimated: boolean;
      cost: string;
      report_budget: boolean;
      optional_resources: string[];
      key: string;
      hold_key: string;
      hold_name: string;
      hold_scope: string;
    };
    CommitResponse: {
      revision: number;
      replayed: boolean;
      warnings: components["schemas"]["Blocking"][];
      warnings_omitted: number;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      charged: string;
      remaining_budget: string;
      notes: string[];
      charge_id: number;
    };
    Committed: {
      hold_id: number;
      after?: components["schemas"]["HoldAfter"];
      overruns: components["schemas"]["Overrun"][];
      origin?: components["schemas"]["HoldOrigin"];
    };
    CompactEventsRequest: {
      request_id: string;
      through_revision: number;
      validate_only: boolean;
      key: string;
    };
    CompactEventsResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
    };
    Constraint: {
      /** @enum {string} */
      kind?: "limit" | "cap" | "rate" | "balance" | "pool" | "lock" | "hidden";
      scope: string;
      resource: string;
      /** @enum {string} */
      rule?:
        | "hard_limit"
        | "burst_limit"
        | "burst_ended"
        | "soft_limit"
        | "period_limit"
        | "rate"
        | "booked"
        | "hidden"
        | "cap"
        | "guaranteed"
        | "lending_limit"
        | "earmarked"
        | "label_cap";
      limit?: string;
      used?: string;
      remaining?: string;
      window: string;
      selector: string;
      resets_at?: string;
      description: string;
    };
    ConsumeRequest: {
      request_id: string;
      lines: components["schemas"]["HoldAmount"][];
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
      force: boolean;
      validate_only: boolean;
      used_at?: string;
      estimated: boolean;
      cost: string;
      optional_resources: string[];
      key: string;
    };
    ConsumeResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      warnings: components["schemas"]["Blocking"][];
      warnings_omitted: number;
      charged: string;
      notes: string[];
      charge_id: number;
    };
    Consumed: {
      hold_id: number;
      overruns: components["schemas"]["Overrun"][];
      origin?: components["schemas"]["HoldOrigin"];
      lines: components["schemas"]["EventLine"][];
      labels: {
        [key: string]: string;
      };
    };
    ConsumerQuota: {
      resource: string;
      unit: string;
      limit?: string;
      used: string;
      available?: string;
      hidden_limit: boolean;
    };
    Cost: {
      charges: components["schemas"]["Charge"][];
      billing?: components["schemas"]["Billing"];
      labels: {
        [key: string]: string;
      };
    };
    CostLine: {
      groups: string[];
      quantity?: string;
      unit_price?: string;
      cost: string;
      credits_paid: string;
      calls: number;
      quantities: {
        [key: string]: string;
      };
      reported_cost?: string;
    };
    CostProjection: {
      start?: string;
      end?: string;
      spent: string;
      projected: string;
      limit?: string;
      uncharged: string;
      hourly_cost: string;
      credit_balance?: string;
      debt?: string;
    };
    CostRow: {
      group: string;
      cost: string;
      calls: number;
      quantities: {
        [key: string]: string;
      };
      reported_cost?: string;
      former: boolean;
    };
    CostStarted: {
      hold_id: number;
      origin?: components["schemas"]["HoldOrigin"];
    };
    CountDenialsRequest: {
      counts: components["schemas"]["CountedDenials"][];
    };
    CountedDenials: {
      scope: string;
      resource: string;
      count: number;
    };
    Counters: {
      used: string;
      held: string;
      available?: string;
      over_by?: string;
      effective_limit?: string;
      ceiling?: string;
      /** @enum {string} */
      ceiling_rule?:
        | "hard_limit"
        | "burst_limit"
        | "burst_ended"
        | "soft_limit"
        | "period_limit"
        | "rate"
        | "booked"
        | "hidden"
        | "cap"
        | "guaranteed"
        | "lending_limit"
        | "earmarked"
        | "label_cap";
      accruing?: string;
      obtainable?: string;
      hidden_limit: boolean;
    };
    CreateApiKeyRequest: {
      request_id: string;
      name: string;
      token_hash: string;
      role: string;
      scope: string;
      expires_at?: string;
      validate_only: boolean;
      key: string;
    };
    CreateBookingRequest: {
      request_id: string;
      lines: components["schemas"]["HoldAmount"][];
      start?: string;
      end?: string;
      purpose: string;
      lapse_after_ms: number;
      /** @enum {string} */
      repeat?: "daily" | "weekly";
      count: number;
      tz: string;
      tz_rule: string;
      validate_only: boolean;
      key: string;
      start_from_now_ms: number;
      end_from_now_ms: number;
    };
    CreateBookingResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      booking_id: number;
      notes: string[];
    };
    CreateScopeRequest: {
      request_id: string;
      path: string;
      kind: string;
      labels: {
        [key: string]: string;
      };
      schema: string;
      /** @enum {string} */
      child_policy?: "each_within_parent" | "sum_within_parent" | "unchecked";
      validate_only: boolean;
      key: string;
    };
    Credit: {
      scope: string;
      resource: string;
      name: string;
      /** @enum {string} */
      state?: "pending" | "active" | "expired" | "voided";
      priority: number;
      from?: string;
      until?: string;
      issued: string;
      spent: string;
      pinned: string;
      left: string;
      lapsed: string;
      voided: string;
      /** @enum {string} */
      kind?: "payment" | "allotment" | "discount" | "carry";
    };
    CreditBalance: {
      balance: string;
      paid: string;
      debt: string;
      paid_before: string;
    };
    CreditChangeResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      unchanged: boolean;
      notes: string[];
    };
    CreditPayment: {
      scope_id: number;
      resource_id: number;
      amount: string;
    };
    CreditTerms: {
      scope_id: number;
      resource_id: number;
      name: string;
      amount: string;
      priority: number;
      from?: string;
      until?: string;
      voided: string;
      /** @enum {string} */
      kind?: "payment" | "allotment" | "discount" | "carry";
    };
    CurrentPeriod: {
      start?: string;
      end?: string;
      rolled_over: string;
      lifetime_used: string;
    };
    DeleteAlertRequest: {
      request_id: string;
      scope: string;
      name: string;
      validate_only: boolean;
      key: string;
    };
    DeleteQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      if_version?: number;
      validate_only: boolean;
      key: string;
    };
    DeleteResourceRequest: {
      request_id: string;
      resource: string;
      validate_only: boolean;
      key: string;
    };
    DeleteRoleRequest: {
      request_id: string;
      name: string;
      validate_only: boolean;
      key: string;
    };
    DeleteRuleRequest: {
      request_id: string;
      scope: string;
      name: string;
      validate_only: boolean;
      key: string;
    };
    DeleteScopeRequest: {
      request_id: string;
      path: string;
      recursive: boolean;
      validate_only: boolean;
      if_idle: boolean;
      key: string;
    };
    DenialCount: {
      reason: string;
      /** @enum {string} */
      rule?:
        | "hard_limit"
        | "burst_limit"
        | "burst_ended"
        | "soft_limit"
        | "period_limit"
        | "rate"
        | "booked"
        | "hidden"
        | "cap"
        | "guaranteed"
        | "lending_limit"
        | "earmarked"
        | "label_cap";
      scope: string;
      resource: string;
      count: number;
      last_revision: number;
      last?: string;
    };
    DenialsCounted: {
      counts: components["schemas"]["CountedDenials"][];
    };
    DenyIncreaseRequest: {
      request_id: string;
      increase_id: number;
      reason: string;
      validate_only: boolean;
      key: string;
    };
    Dequeued: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
      /** @enum {string} */
      cause?: "cancelled" | "timed_out" | "rejected";
      rejection?: components["schemas"]["Rejection"];
    };
    DisableInvoicesRequest: {
      request_id: string;
      scope: string;
      validate_only: boolean;
      key: string;
    };
    Drift: {
      scope: string;
      template: string;
      applied_version: number;
      current_version: number;
      quotas: components["schemas"]["QuotaDrift"][];
    };
    Earmarked: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
      /** @enum {string} */
      earmark?: "claim" | "dependent_claim" | "head";
    };
    EnableInvoicesRequest: {
      request_id: string;
      scope: string;
      each_child: boolean;
      tz: string;
      tz_rule: string;
      validate_only: boolean;
      key: string;
    };
    Enrollment: {
      scope_id: number;
      scope: string;
      each_child: boolean;
      tz: string;
      tz_rule: string;
      since?: string;
    };
    EpochStarted: {
      epoch: number;
      epoch_id: number;
      /** @enum {string} */
      cause?: "restore" | "recovery";
    };
    Event: {
      revision: number;
      log_time?: string;
      raft_term: number;
      raft_index: number;
      request_id: string;
      fingerprint: string;
      actor: string;
      touched: components["schemas"]["Touched"][];
      part?: components["schemas"]["Part"];
      reason: string;
      command?: components["schemas"]["BatchCommand"];
      batch?: components["schemas"]["BatchRequest"];
      principal: string;
      credential: string;
      groups: string[];
      scope_created?: components["schemas"]["ScopeCreated"];
      scope_updated?: components["schemas"]["ScopeUpdated"];
      scope_moved?: components["schemas"]["ScopeMoved"];
      scope_deleted?: components["schemas"]["ScopeDeleted"];
      resource_registered?: components["schemas"]["ResourceRegistered"];
      quota_set?: components["schemas"]["QuotaSet"];
      quota_deleted?: components["schemas"]["QuotaDeleted"];
      quota_locked?: components["schemas"]["QuotaLocked"];
      quota_unlocked?: components["schemas"]["QuotaUnlocked"];
      quota_scheduled?: components["schemas"]["QuotaScheduled"];
      schedule_cancelled?: components["schemas"]["ScheduleCancelled"];
      schedule_failed?: components["schemas"]["ScheduleFailed"];
      override_switched?: components["schemas"]["OverrideSwitched"];
      clock_ended?: components["schemas"]["ClockEnded"];
      quota_transferred?: components["schemas"]["QuotaTransferred"];
      transfer_returned?: components["schemas"]["TransferReturned"];
      template_put?: components["schemas"]["TemplatePut"];
      template_applied?: components["schemas"]["TemplateApplied"];
      reserved?: components["schemas"]["Reserved"];
      committed?: components["schemas"]["Committed"];
      released?: components["schemas"]["Released"];
      expired?: components["schemas"]["Expired"];
      renewed?: components["schemas"]["Renewed"];
      resized?: components["schemas"]["Resized"];
      time_refused?: components["schemas"]["TimeRefused"];
      rejected?: components["schemas"]["Rejected"];
      unchanged?: components["schemas"]["Unchanged"];
      events_compacted?: components["schemas"]["EventsCompacted"];
      cluster_upgraded?: components["schemas"]["ClusterUpgraded"];
      resource_deleted?: components["schemas"]["ResourceDeleted"];
      epoch_started?: components["schemas"]["EpochStarted"];
      key: string;
      key_fingerprint: string;
      cluster_settings_updated?: components["schemas"]["ClusterSettingsUpdated"];
      cost?: components["schemas"]["Cost"];
      booking_id: number;
      broken_booking_ids: number[];
      itemization?: components["schemas"]["Itemization"];
      resource_updated?: components["schemas"]["ResourceUpdated"];
      consumed?: components["schemas"]["Consumed"];
      refunded?: components["schemas"]["Refunded"];
      quota_reset?: components["schemas"]["QuotaReset"];
      denials_counted?: components["schemas"]["DenialsCounted"];
      price_set?: components["schemas"]["PriceSet"];
      accrued?: components["schemas"]["Accrued"];
      budget_exhausted?: components["schemas"]["BudgetExhausted"];
      booking_created?: components["schemas"]["BookingCreated"];
      booking_ended?: components["schemas"]["BookingEnded"];
      access_changed?: components["schemas"]["AccessChanged"];
      rule_put?: components["schemas"]["AssignmentRule"];
      rule_deleted?: components["schemas"]["RuleDeleted"];
      rule_applied?: components["schemas"]["RuleApplied"];
      scan_advanced?: components["schemas"]["ScanAdvanced"];
      limit_scaled?: components["schemas"]["LimitScaled"];
      alert_put?: components["schemas"]["Alert"];
      alert_deleted?: components["schemas"]["AlertDeleted"];
      alert_silenced?: components["schemas"]["AlertSilenced"];
      alert_fired?: components["schemas"]["AlertNotice"];
      alert_resolved?: components["schemas"]["AlertNotice"];
      alert_checked?: components["schemas"]["AlertChecked"];
      channel_advanced?: components["schemas"]["ChannelAdvanced"];
      operation_recorded?: components["schemas"]["AuditedOperation"];
      price_listed?: components["schemas"]["PriceSet"];
      credit_added?: components["schemas"]["CreditTerms"];
      credit_activated?: components["schemas"]["CreditTerms"];
      credit_lapsed?: components["schemas"]["CreditTerms"];
      credit_voided?: components["schemas"]["CreditTerms"];
      queued?: components["schemas"]["Queued"];
      earmarked?: components["schemas"]["Earmarked"];
      dequeued?: components["schemas"]["Dequeued"];
      preempted?: components["schemas"]["Preempted"];
      preemption_overdue?: components["schemas"]["PreemptionOverdue"];
      queue_scanned?: components["schemas"]["QueueScanned"];
      booking_extended?: components["schemas"]["BookingExtended"];
      cost_started?: components["schemas"]["CostStarted"];
      lease_reported?: components["schemas"]["LeaseReported"];
      credit_prolonged?: components["schemas"]["CreditTerms"];
      credit_reduced?: components["schemas"]["CreditTerms"];
      invoices_enabled?: components["schemas"]["Enrollment"];
      invoices_disabled?: components["schemas"]["Enrollment"];
      statements_issued?: components["schemas"]["InvoicesClosed"];
      notice_withdrawn?: components["schemas"]["NoticeWithdrawn"];
      hold_updated?: components["schemas"]["HoldUpdated"];
      increase_changed?: components["schemas"]["IncreaseChanged"];
    };
    EventAlternative: {
      lines: components["schemas"]["EventLine"][];
    };
    EventLine: {
      scope_id: number;
      scope: string;
      resource_id: number;
      resource: string;
      held: string;
      used: string;
    };
    EventsCompacted: {
      through_revision: number;
      previous: number;
    };
    Exceptions: {
      fields: string[];
      values?: components["schemas"]["Policy"];
    };
    ExchangedCode: {
      token: string;
    };
    ExpireArchiveResponse: {
      revision: number;
    };
    Expired: {
      hold_id: number;
      after?: components["schemas"]["HoldAfter"];
      origin?: components["schemas"]["HoldOrigin"];
    };
    ExplainWaiterResponse: {
      waiter?: components["schemas"]["Waiter"];
      obstacle?: components["schemas"]["Rejection"];
      victims: components["schemas"]["Hold"][];
      victims_omitted: number;
      revision: number;
      no_reclaim_reason: string;
      estimated_start?: string;
    };
    ExportEventsResponse: {
      first_revision: number;
      block: string;
      next_revision: number;
      end_revision: number;
    };
    ExportPlanResponse: {
      plan?: components["schemas"]["Plan"];
      revision: number;
      next_page_token: string;
      compact: boolean;
    };
    ExtendBookingRequest: {
      request_id: string;
      booking_id: number;
      end?: string;
      validate_only: boolean;
      key: string;
      end_from_now_ms: number;
    };
    FellBehind: {
      newest_revision: number;
    };
    ForecastPoint: {
      time?: string;
      value: number;
      low: number;
      high: number;
    };
    GetAnalyticsResponse: {
      scope: string;
      start?: string;
      end?: string;
      usage: components["schemas"]["QuotaAnalytics"][];
      efficiency?: number;
      cost?: string;
      cost_by_resource: components["schemas"]["CostRow"][];
      projected_monthly_cost?: string;
      trends: components["schemas"]["UsageTrend"][];
      anomalies: components["schemas"]["UsageAnomaly"][];
      recommendations: components["schemas"]["Recommendation"][];
      warnings: string[];
      revision: number;
    };
    GetAnomaliesResponse: {
      anomalies: components["schemas"]["UsageAnomaly"][];
      warnings: string[];
      revision: number;
    };
    GetAssignmentResponse: {
      template: string;
      candidates: components["schemas"]["RuleCandidate"][];
      quotas: components["schemas"]["QuotaAssignment"][];
      pending: boolean;
      revision: number;
    };
    GetBookingResponse: {
      booking?: components["schemas"]["Booking"];
      revision: number;
    };
    GetChargeResponse: {
      charge?: components["schemas"]["RecordedCharge"];
      revision: number;
    };
    GetCheckpointResponse: {
      note: string;
      size: number;
      root: string;
      log_time?: string;
      state_digest: string;
      verifier_key: string;
    };
    GetClusterSettingsResponse: {
      settings?: components["schemas"]["ClusterSettings"];
      revision: number;
      cluster_version: number;
    };
    GetConsumerViewResponse: {
      quotas: components["schemas"]["ConsumerQuota"][];
      revision: number;
    };
    GetCostReportResponse: {
      rows: components["schemas"]["CostRow"][];
      total: string;
      omitted_cost?: string;
      from?: string;
      to?: string;
      period?: components["schemas"]["CostProjection"];
      revision: number;
      lines: components["schemas"]["CostLine"][];
      credits_paid: string;
      next_page_token: string;
      approximate_until?: string;
      labels_expired_until?: string;
      reported_cost?: string;
      migrated_until?: string;
    };
    GetDenialsResponse: {
      denials: components["schemas"]["DenialCount"][];
      revision: number;
      omitted: number;
    };
    GetDriftResponse: {
      drifts: components["schemas"]["Drift"][];
      next_page_token: string;
      revision: number;
    };
    GetForecastResponse: {
      forecasts: components["schemas"]["QuotaForecast"][];
      warnings: string[];
      revision: number;
    };
    GetHistoryResponse: {
      events: components["schemas"]["Event"][];
      next_page_token: string;
      revision: number;
      compacted_at: number;
    };
    GetHoldResponse: {
      hold?: components["schemas"]["Hold"];
      revision: number;
    };
    GetIdentityResponse: {
      auth_enabled: boolean;
      principal: string;
      groups: string[];
      expires_at?: string;
      grants: components["schemas"]["RoleGrant"][];
      permissions: components["schemas"]["ScopePermissions"][];
      token_groups: string[];
      warnings: string[];
    };
    GetIncreaseResponse: {
      increase?: components["schemas"]["Increase"];
      revision: number;
    };
    GetOverviewResponse: {
      scopes: number;
      quotas: number;
      active: number;
      locked: number;
      exceeded: number;
      resources: components["schemas"]["ResourceTotal"][];
      fullest: components["schemas"]["QuotaSummary"][];
      revision: number;
    };
    GetProofResponse: {
      hashes: string[];
      size: number;
      root: string;
      leaf_hash: string;
      old_root: string;
    };
    GetQuotaResponse: {
      quota?: components["schemas"]["QuotaState"];
      revision: number;
    };
    GetRecommendationsResponse: {
      recommendations: components["schemas"]["Recommendation"][];
      warnings: string[];
      revision: number;
    };
    GetScopeResponse: {
      scope?: components["schemas"]["Scope"];
      revision: number;
    };
    GetStandingLinkResponse: {
      token: string;
      path: string;
      expires_at?: string;
    };
    GetStandingResponse: {
      quotas: components["schemas"]["QuotaStanding"][];
      revision: number;
      scope: string;
      time?: string;
      running: components["schemas"]["StandingHold"][];
      more_running: boolean;
      waiting: components["schemas"]["StandingHold"][];
      more_waiting: boolean;
      denials: components["schemas"]["StandingDenial"][];
      spend?: components["schemas"]["StandingSpend"];
      link_expires_at?: string;
      incomplete: boolean;
    };
    GetStatementResponse: {
      statement?: components["schemas"]["Statement"];
      csv: string;
      revision: number;
    };
    GetTemplateResponse: {
      template?: components["schemas"]["Template"];
      revision: number;
    };
    GetTimeResponse: {
      request_time?: string;
      time_of_day?: string;
      log_time?: string;
      cluster_version: number;
    };
    GetTrendsResponse: {
      trends: components["schemas"]["UsageTrend"][];
      warnings: string[];
      revision: number;
    };
    GetUsageResponse: {
      usages: components["schemas"]["Usage"][];
      sums: components["schemas"]["UsageSum"][];
      next_page_token: string;
      revision: number;
    };
    GetUsageSeriesResponse: {
      buckets: components["schemas"]["UsageBucket"][];
      used: string;
      held: string;
      revision: number;
    };
    GetWhatIfResponse: {
      from_revision: number;
      to_revision: number;
      from?: string;
      to?: string;
      requests: number;
      newly_denied: number;
      newly_admitted: number;
      changed_amounts: number;
      differences: components["schemas"]["WhatIfDifference"][];
      caveats: components["schemas"]["WhatIfCaveat"][];
      truncated: boolean;
      revision: number;
    };
    GrantRoleRequest: {
      request_id: string;
      principal: string;
      role: string;
      scope: string;
      validate_only: boolean;
      key: string;
    };
    HistoryPoint: {
      time?: string;
      value: number;
    };
    Hold: {
      hold_id: number;
      /** @enum {string} */
      state?: "held" | "committed" | "released" | "expired" | "waiting";
      lines: components["schemas"]["HoldLine"][];
      created_at?: string;
      revision: number;
      actor: string;
      expires_at?: string;
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
      priority: number;
      preemptible: boolean;
      confirm_release: boolean;
      notice_ends_at?: string;
      overdue: boolean;
      deadline?: string;
      lasting: boolean;
      defer_cost: boolean;
      lease: boolean;
      epoch_id: number;
      ends_at?: string;
      run_ms: number;
      alternative: number;
      unacknowledged: boolean;
      alternatives: components["schemas"]["HoldAlternative"][];
      name: string;
      overdraft?: components["schemas"]["Overdraft"];
      notice_starts_at?: string;
      key: string;
    };
    HoldAfter: {
      lines: components["schemas"]["EventLine"][];
      expires_at?: string;
    };
    HoldAlternative: {
      lines: components["schemas"]["HoldLine"][];
    };
    HoldAmount: {
      scope: string;
      resource: string;
      amount: string;
    };
    HoldCondition: {
      revision: number;
      hold_ids: number[];
      key: string;
      epoch_id?: number;
    };
    HoldDrift: {
      key: string;
      /** @enum {string} */
      kind?: "leaked" | "missing" | "differing" | "invalid";
      hold_ids: number[];
      lines: components["schemas"]["LineDrift"][];
      /** @enum {string} */
      outcome?: "superseded" | "repaired" | "rejected";
      reason: string;
      message: string;
    };
    HoldLine: {
      scope: string;
      resource: string;
      held: string;
      used: string;
    };
    HoldOrigin: {
      actor: string;
      consumer: string;
      job: string;
    };
    HoldUpdated: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
      priority?: number;
    };
    Holder: {
      hold_id: number;
      actor: string;
      job: string;
      consumer: string;
      held: string;
      used: string;
      expires_at?: string;
    };
    HolderSum: {
      consumer: string;
      actor: string;
      used: string;
      held: string;
    };
    IdempotencyStatus: {
      request_window_ms: number;
      request_table_used: number;
      request_capacity: number;
      key_window_ms: number;
      keys: number;
      key_table_used: number;
      key_capacity: number;
      warnings: string[];
      key_table_full_in_ms?: number;
    };
    Increase: {
      increase_id: number;
      scope: string;
      resource: string;
      /** @enum {string} */
      state?: "open" | "approved" | "denied" | "withdrawn" | "lapsed" | "ended";
      amount: string;
      until?: string;
      reason: string;
      asked_by: string;
      asked_at?: string;
      approved?: components["schemas"]["Raise"];
      decided_by: string;
      changed_at?: string;
      outcome: string;
      current_limit: string;
      current_use: string;
      window: string;
      selector: string;
      guarantee: boolean;
      soft: boolean;
    };
    IncreaseChanged: {
      scope_id: number;
      resource_id: number;
      increase?: components["schemas"]["Increase"];
      version: number;
      drain: string;
    };
    IncreaseResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      increase_id: number;
      /** @enum {string} */
      state?: "open" | "approved" | "denied" | "withdrawn" | "lapsed" | "ended";
      notes: string[];
    };
    InitAuthRequest: {
      request_id: string;
      name: string;
      token_hash: string;
      keep_open: boolean;
      validate_only: boolean;
      key: string;
    };
    InitializeResponse: {
      members: components["schemas"]["Member"][];
      cluster_version: number;
    };
    InvoicesClosed: {
      scope: string;
      statements: components["schemas"]["Statement"][];
      next_cursor?: number;
    };
    Itemization: {
      items: components["schemas"]["LineItem"][];
      payments: components["schemas"]["CreditPayment"][];
      hold_id: number;
      spent_at?: string;
      /** @enum {string} */
      basis?: "estimated" | "forfeited" | "refunded";
      receipt?: components["schemas"]["Receipt"];
      refund?: components["schemas"]["RefundReceipt"];
      reported?: components["schemas"]["ReportedCost"];
    };
    JobTerms: {
      ends_at?: string;
      notice_at?: string;
      declared: boolean;
      alternative: number;
      acknowledge_by?: string;
    };
    LeaseReported: {
      hold_id: number;
      after?: components["schemas"]["HoldAfter"];
      overruns: components["schemas"]["Overrun"][];
      origin?: components["schemas"]["HoldOrigin"];
    };
    LimitOverride: {
      limit?: string;
      end?: string;
      active: boolean;
    };
    LimitScaled: {
      scope: string;
      resource: string;
      previous: string;
      limit: string;
      shadow: boolean;
      since?: string;
      reason: string;
    };
    Line: {
      scope: string;
      resource: string;
      amount: string;
      if_sequence?: number;
      minimum: string;
    };
    LineDrift: {
      scope: string;
      resource: string;
      ledger: string;
      inventory: string;
    };
    LineItem: {
      scope_id: number;
      priced_id: number;
      budget_id: number;
      quantity: string;
      unit_price: string;
      cost: string;
    };
    LinkProblem: {
      node_id: number;
      problem: string;
    };
    ListAlertsResponse: {
      alerts: components["schemas"]["AlertStatus"][];
      next_page_token: string;
      revision: number;
    };
    ListApiKeysResponse: {
      keys: components["schemas"]["ApiKey"][];
      next_page_token: string;
      revision: number;
    };
    ListBalancesResponse: {
      balances: components["schemas"]["Balance"][];
      next_page_token: string;
      revision: number;
    };
    ListBookingsResponse: {
      bookings: components["schemas"]["Booking"][];
      next_page_token: string;
      revision: number;
    };
    ListChannelsResponse: {
      channels: components["schemas"]["ChannelStatus"][];
      revision: number;
    };
    ListChargesResponse: {
      charges: components["schemas"]["RecordedCharge"][];
      next_page_token: string;
      revision: number;
    };
    ListCreditsResponse: {
      credits: components["schemas"]["Credit"][];
      next_page_token: string;
      revision: number;
    };
    ListEventsResponse: {
      events: components["schemas"]["Event"][];
      next_revision: number;
      revision: number;
      compacted_at: number;
      epoch_id: number;
    };
    ListGrantsResponse: {
      grants: components["schemas"]["RoleGrant"][];
      next_page_token: string;
      revision: number;
    };
    ListHoldersResponse: {
      holders: components["schemas"]["HolderSum"][];
      revision: number;
      next_page_token: string;
    };
    ListHoldsResponse: {
      holds: components["schemas"]["Hold"][];
      next_page_token: string;
      revision: number;
      epoch_id: number;
    };
    ListIncidentsResponse: {
      incidents: components["schemas"]["AlertNotice"][];
      next_page_token: string;
      revision: number;
    };
    ListIncreasesResponse: {
      increases: components["schemas"]["Increase"][];
      next_page_token: string;
      revision: number;
    };
    ListMembersResponse: {
      members: components["schemas"]["Member"][];
      verifier_key: string;
      leader_id: number;
    };
    ListPricesResponse: {
      prices: components["schemas"]["Price"][];
      next_page_token: string;
      revision: number;
    };
    ListProjectionsResponse: {
      projections: components["schemas"]["Projection"][];
      revision: number;
    };
    ListQueueResponse: {
      waiters: components["schemas"]["Waiter"][];
      next_page_token: string;
      revision: number;
      total: number;
    };
    ListQuotasResponse: {
      quotas: components["schemas"]["QuotaState"][];
      next_page_token: string;
      revision: number;
    };
    ListResourcesResponse: {
      resources: components["schemas"]["Resource"][];
      revision: number;
      next_page_token: string;
    };
    ListRolesResponse: {
      roles: components["schemas"]["RoleDefinition"][];
      revision: number;
    };
    ListRulesResponse: {
      rules: components["schemas"]["RuleStatus"][];
      next_page_token: string;
      revision: number;
    };
    ListScopesResponse: {
      scopes: components["schemas"]["Scope"][];
      next_page_token: string;
      revision: number;
    };
    ListStatementsResponse: {
      statements: components["schemas"]["Statement"][];
      csv: string;
      next_page_token: string;
      revision: number;
    };
    ListTemplatesResponse: {
      templates: components["schemas"]["Template"][];
      next_page_token: string;
      revision: number;
    };
    ListTreeResponse: {
      entries: components["schemas"]["TreeEntry"][];
      next_page_token: string;
      revision: number;
    };
    ListUndeliveredResponse: {
      notifications: components["schemas"]["Notification"][];
      next_page_token: string;
      revision: number;
    };
    ListUpgradeChangesResponse: {
      previous_version: number;
      version: number;
      changes: components["schemas"]["UpgradeChange"][];
      revision: number;
    };
    ListUtilizationResponse: {
      quotas: components["schemas"]["QuotaSummary"][];
      next_page_token: string;
      total: number;
      revision: number;
    };
    LiveData: {
      id?: string;
      scope?: string;
      resource?: string;
      log_time?: string;
      used?: string;
      held?: string;
      limit?: string;
      available?: string;
      utilization?: number;
      actor?: string;
      change?: string;
      policy?: components["schemas"]["Policy"];
      to?: string;
      denied?: boolean;
      requested?: string;
      shortfall?: string;
      /** @enum {string} */
      rule?:
        | "hard_limit"
        | "burst_limit"
        | "burst_ended"
        | "soft_limit"
        | "period_limit"
        | "rate"
        | "booked"
        | "hidden"
        | "cap"
        | "guaranteed"
        | "lending_limit"
        | "earmarked"
        | "label_cap";
      job?: string;
      explanation?: string;
      threshold?: number;
      hold_id?: number;
    };
    LiveMessage: {
      /** @enum {string} */
      type?: "usage_updated" | "quota_exceeded" | "quota_changed" | "bookmark" | "cost_alert" | "queue_changed";
      revision: number;
      cursor: string;
      data?: components["schemas"]["LiveData"];
    };
    Loan: {
      transfer_id: number;
      from: string;
      to: string;
      amount: string;
      until?: string;
    };
    Lock: {
      reason: string;
      actor: string;
    };
    LockQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      reason: string;
      if_version?: number;
      validate_only: boolean;
      key: string;
    };
    Member: {
      node_id: number;
      client_address: string;
      peer_address: string;
      verifier_key: string;
    };
    MoveNodeResponse: {
      member?: components["schemas"]["Member"];
    };
    MoveScopeRequest: {
      request_id: string;
      path: string;
      to: string;
      force: boolean;
      validate_only: boolean;
      key: string;
    };
    NodeStatus: {
      member?: components["schemas"]["Member"];
      /** @enum {string} */
      role?: "leader" | "follower" | "candidate" | "learner" | "unreachable";
      term: number;
      leader_id: number;
      last_log_index: number;
      applied_index: number;
      snapshot_index: number;
      purged_index: number;
      revision: number;
      log_time?: string;
      digest: string;
      voter: boolean;
      version: string;
      problem: string;
      clock?: string;
      clock_refused: boolean;
      verifier_key: string;
      disk_free_bytes: number;
      disk_nearly_full: boolean;
      cluster_version: number;
      max_cluster_version: number;
      log_time_ahead_ms: number;
      link_problems: components["schemas"]["LinkProblem"][];
      epoch: number;
      epoch_id: number;
      last_backup?: string;
      last_log_term: number;
      archived_revision?: number;
      archive_failing: boolean;
      disk_full_in_ms?: number;
      idempotency?: components["schemas"]["IdempotencyStatus"];
      security_warnings: string[];
      certificate_expires_at?: string;
      commit: string;
      quorum_lost: boolean;
      no_backup: boolean;
      stalled: boolean;
      bounds: components["schemas"]["BoundStatus"][];
      disk_warning: string;
    };
    NoticeWithdrawn: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
    };
    Notification: {
      revision: number;
      log_time?: string;
      resolved: boolean;
      notice?: components["schemas"]["AlertNotice"];
    };
    Overdraft: {
      minimums: {
        [key: string]: string;
      };
      covered: {
        [key: string]: string;
      };
      /** @enum {string} */
      pricing?: "unpriced" | "list_prices" | "reported_cost";
    };
    OverrideQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      limit?: string;
      start?: string;
      end?: string;
      reason: string;
      if_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
      start_from_now_ms: number;
      end_from_now_ms: number;
    };
    OverrideSwitched: {
      scope_id: number;
      resource_id: number;
      schedule_id: number;
      active: boolean;
      limit?: string;
      version: number;
      drain: string;
    };
    Overrun: {
      scope_id: number;
      resource_id: number;
      blocking?: components["schemas"]["Blocking"];
      /** @enum {string} */
      reason?: "warn" | "shadow" | "forced" | "soft";
    };
    ParsedPrices: {
      prices: components["schemas"]["PlannedPrice"][];
      line_numbers: number[];
      notes: string[];
    };
    Part: {
      index: number;
      of: number;
    };
    Payment: {
      /** @enum {string} */
      payer?: "allowance" | "credit" | "debt" | "elsewhere";
      amount: string;
      credit: string;
      debt_revision: number;
      allotment: boolean;
    };
    PlacementCandidate: {
      scope: string;
      fits: boolean;
      count: number;
      count_is_lower_bound: boolean;
      available: components["schemas"]["PlacementLine"][];
      reason: string;
      explanation: string;
    };
    PlacementLine: {
      resource: string;
      amount: string;
    };
    Plan: {
      resources: components["schemas"]["Resource"][];
      templates: components["schemas"]["PlannedTemplate"][];
      scopes: components["schemas"]["PlannedScope"][];
      grants: components["schemas"]["RoleGrant"][];
      rules: components["schemas"]["AssignmentRule"][];
      prices: components["schemas"]["PlannedPrice"][];
      absent_quotas: components["schemas"]["QuotaName"][];
      oversubscribed_quotas: components["schemas"]["QuotaName"][];
      exceptions: components["schemas"]["PlannedException"][];
    };
    PlanPart: {
      plan?: components["schemas"]["Plan"];
      deletions: components["schemas"]["BatchCommand"][];
      changed: number;
    };
    PlannedException: {
      scope: string;
      resource: string;
      policy?: components["schemas"]["Policy"];
      cleared: string[];
    };
    PlannedPrice: {
      resource: string;
      scope: string;
      amount: string;
      per_hour: boolean;
      into: string;
      per_million: boolean;
      labels: {
        [key: string]: string;
      };
    };
    PlannedScope: {
      path: string;
      kind: string;
      labels?: {
        [key: string]: string;
      };
      schema: string;
      /** @enum {string} */
      child_policy?: "each_within_parent" | "sum_within_parent" | "unchecked";
      template: string;
      quotas: components["schemas"]["ResourcePolicy"][];
      keep_unnamed: boolean;
    };
    PlannedTemplate: {
      name: string;
      description: string;
      quotas: components["schemas"]["ResourcePolicy"][];
      if_version?: number;
    };
    Policy: {
      limit?: string;
      soft: string;
      grace_ms: number;
      burst: string;
      max_burst_ms: number;
      overcommit: string;
      /** @enum {string} */
      enforcement?: "enforce" | "warn" | "shadow" | "off";
      /** @enum {string} */
      on_reduce?: "refuse" | "freeze" | "drain";
      default_ttl_ms: number;
      max_ttl_ms: number;
      allow_transfer: boolean;
      period: string;
      anchor: string;
      tz: string;
      tz_rule: string;
      rollover: string;
      carry_overage: boolean;
      rate: string;
      rate_burst: string;
      count_denials: boolean;
      autoscale?: components["schemas"]["Autoscale"];
      caps: string[];
      rate_refund: boolean;
      guarantee: string;
      lend: string;
      weight: string;
      notice_ms?: number;
      label_caps: string[];
      max_run_ms?: number;
      half_life_ms?: number;
      auto_approve?: components["schemas"]["AutoApprove"];
      cap_changes: string[];
      min_run_ms?: number;
      shared_priority: boolean;
    };
    Posting: {
      scope_id: number;
      resource_id: number;
      of_cost: boolean;
      windows: components["schemas"]["WindowId"][];
      payments: components["schemas"]["Payment"][];
      billed: boolean;
      scope: string;
      resource: string;
    };
    Preempted: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
      claimant_id: number;
      notice_ends_at?: string;
      /** @enum {string} */
      cause?: "guarantee" | "guest" | "priority" | "booking" | "cut" | "run_time";
    };
    PreemptionOverdue: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
    };
    PreparePlanResponse: {
      revision: number;
      changed: number;
      parts: number;
      part?: components["schemas"]["PlanPart"];
      would_write: components["schemas"]["Event"][];
    };
    Price: {
      resource: string;
      scope: string;
      into: string;
      amount?: string;
      per_hour: boolean;
      effective_at?: string;
      current: boolean;
      labels: {
        [key: string]: string;
      };
      required?: boolean;
      markup: string;
    };
    PriceSet: {
      resource_id: number;
      scope_id?: number;
      budget_id: number;
      amount?: string;
      effective_at?: string;
      zero_limits: components["schemas"]["QuotaName"][];
      resource: string;
      scope: string;
      budget: string;
      labels: {
        [key: string]: string;
      };
    };
    Probe: {
      status: string;
    };
    Problem: {
      type: string;
      title: string;
      status: number;
      detail: string;
      reason: string;
      rejection?: components["schemas"]["Rejection"];
      revision?: number;
      replayed?: boolean;
      resume_from?: number;
    };
    Projection: {
      name: string;
      purpose: string;
      revision: number;
      lag: number;
      rebuilding: boolean;
    };
    PutAlertRequest: {
      request_id: string;
      alert?: components["schemas"]["Alert"];
      validate_only: boolean;
      key: string;
    };
    PutRoleRequest: {
      request_id: string;
      name: string;
      permissions: string[];
      validate_only: boolean;
      key: string;
    };
    PutRuleRequest: {
      request_id: string;
      rule?: components["schemas"]["AssignmentRule"];
      validate_only: boolean;
      key: string;
    };
    PutTemplateRequest: {
      request_id: string;
      name: string;
      description: string;
      quotas: components["schemas"]["ResourcePolicy"][];
      if_version?: number;
      validate_only: boolean;
      key: string;
    };
    QueueCursor: {
      next_id: number;
      moved_at?: string;
      repeats: boolean;
    };
    QueueScanned: {
      scope_id: number;
      scope: string;
      retry_at?: string;
      cursor?: components["schemas"]["QueueCursor"];
    };
    Queued: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      origin?: components["schemas"]["HoldOrigin"];
      deadline?: string;
      priority: number;
      preemptible: boolean;
      confirm_release: boolean;
      commit: boolean;
      ttl_ms?: number;
      labels: {
        [key: string]: string;
      };
      lasting: boolean;
      defer_cost: boolean;
      run_ms?: number;
      acknowledge_within_ms?: number;
      alternatives: components["schemas"]["EventAlternative"][];
      name: string;
      booking_id: number;
      drawn_lines: number;
      overdraft?: components["schemas"]["QueuedOverdraft"];
    };
    QueuedOverdraft: {
      minimums: {
        [key: string]: string;
      };
      cost: string;
      minimum_cost: string;
      optional_resources: string[];
    };
    Quota: {
      id: string;
      scope: string;
      resource: string;
      kind: string;
      unit: string;
      /** @enum {string} */
      status?: "active" | "locked" | "exceeded";
      version: number;
      limit?: string;
      soft?: string;
      grace_ms?: number;
      burst?: string;
      max_burst_ms?: number;
      overcommit?: string;
      /** @enum {string} */
      enforcement?: "enforce" | "warn" | "shadow" | "off";
      /** @enum {string} */
      on_reduce?: "refuse" | "freeze" | "drain";
      default_ttl_ms?: number;
      max_ttl_ms?: number;
      allow_transfer: boolean;
      period?: string;
      anchor?: string;
      tz?: string;
      rollover?: string;
      carry_overage: boolean;
      rate?: string;
      rate_burst?: string;
      count_denials: boolean;
      autoscale?: components["schemas"]["Autoscale"];
      used: string;
      held: string;
      effective_limit?: string;
      available?: string;
      utilization?: number;
      lock?: components["schemas"]["Lock"];
      grace_clock?: components["schemas"]["Clock"];
      burst_clock?: components["schemas"]["Clock"];
      schedule: components["schemas"]["Scheduled"][];
      loans: components["schemas"]["Loan"][];
      revision: number;
      would_write: components["schemas"]["Event"][];
      replayed: boolean;
      current_period?: components["schemas"]["CurrentPeriod"];
      bucket?: components["schemas"]["TokenBucket"];
      accruing?: string;
      denials_counted: number;
      broken_booking_ids: number[];
      cap_windows: components["schemas"]["CapWindow"][];
      credits?: components["schemas"]["CreditBalance"];
      caps: string[];
      rate_refund: boolean;
      guarantee?: string;
      lend?: string;
      weight?: string;
      notice_ms?: number;
      share?: components["schemas"]["Share"];
      label_caps: string[];
      label_cap_windows: components["schemas"]["CapWindow"][];
      max_run_ms?: number;
      half_life_ms?: number;
      auto_approve?: components["schemas"]["AutoApprove"];
      raised?: components["schemas"]["Raise"];
      min_run_ms?: number;
      shared_priority: boolean;
      notes: string[];
      obtainable?: string;
      hidden_limit: boolean;
    };
    QuotaAnalytics: {
      scope: string;
      resource: string;
      unit: string;
      /** @enum {string} */
      measure?: "peak" | "spend";
      limit?: string;
      taken: string;
      average: number;
      peak: number;
      spent?: number;
      efficiency?: number;
      denials: number;
    };
    QuotaAssignment: {
      resource: string;
      /** @enum {string} */
      source?: "rule" | "clamped" | "blocked" | "manual";
      wanted?: components["schemas"]["Policy"];
      actual?: components["schemas"]["Policy"];
      exceptions: string[];
    };
    QuotaChangeResponse: {
      version: number;
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      quota?: components["schemas"]["QuotaState"];
      would_write_omitted: number;
      broken_booking_ids: number[];
      notes: string[];
    };
    QuotaDeleted: {
      scope_id: number;
      resource_id: number;
      version: number;
      previous?: components["schemas"]["Policy"];
    };
    QuotaDrift: {
      resource: string;
      template?: components["schemas"]["Policy"];
      actual?: components["schemas"]["Policy"];
      changed_since: boolean;
      exceptions: string[];
    };
    QuotaForecast: {
      scope: string;
      resource: string;
      unit: string;
      /** @enum {string} */
      measure?: "peak" | "spend";
      limit?: string;
      taken: string;
      history: components["schemas"]["HistoryPoint"][];
      points: components["schemas"]["ForecastPoint"][];
      method: string;
      back_test?: components["schemas"]["BackTestError"];
      exhausted: boolean;
      runs_out_at?: string;
      may_run_out_at?: string;
      period_ends_at?: string;
      warnings: string[];
    };
    QuotaLocked: {
      scope_id: number;
      resource_id: number;
      lock?: components["schemas"]["Lock"];
      version: number;
    };
    QuotaName: {
      scope: string;
      resource: string;
    };
    QuotaPage: {
      quotas: components["schemas"]["Quota"][];
      next_page_token: string;
      revision: number;
    };
    QuotaReset: {
      scope_id: number;
      resource_id: number;
      used: string;
      version: number;
    };
    QuotaScheduled: {
      scope_id: number;
      resource_id: number;
      item?: components["schemas"]["Scheduled"];
      version: number;
      drain: string;
    };
    QuotaSet: {
      scope_id: number;
      resource_id: number;
      policy?: components["schemas"]["Policy"];
      version: number;
      previous?: components["schemas"]["Policy"];
      drain: string;
      schedule_id: number;
      exceptions?: components["schemas"]["Exceptions"];
      lasting_limit?: string;
      previous_lasting_limit?: string;
    };
    QuotaStanding: {
      resource: string;
      unit: string;
      limit?: string;
      used: string;
      available?: string;
      hidden_limit: boolean;
      blocked: boolean;
      binding: components["schemas"]["Constraint"][];
      lifts_at?: string;
      remedies: ("wait" | "borrow" | "top_up" | "ask")[];
      advice: string;
      constraints: components["schemas"]["Constraint"][];
      guaranteed?: string;
      borrowable?: string;
      credit_balance?: string;
      debt?: string;
      raised?: components["schemas"]["Raise"];
      open_increase_id: number;
      asks: components["schemas"]["SuggestedIncrease"][];
      unknown_cost: boolean;
      max_run_ms: number;
      can_queue: boolean;
      reclaims: boolean;
    };
    QuotaState: {
      scope: string;
      resource: string;
      policy?: components["schemas"]["Policy"];
      version: number;
      sequence: number;
      lock?: components["schemas"]["Lock"];
      counters?: components["schemas"]["Counters"];
      grace?: components["schemas"]["Clock"];
      burst?: components["schemas"]["Clock"];
      schedule: components["schemas"]["Scheduled"][];
      would_deny: number;
      loans: components["schemas"]["Loan"][];
      period?: components["schemas"]["CurrentPeriod"];
      bucket?: components["schemas"]["TokenBucket"];
      denials_counted: number;
      caps: components["schemas"]["CapWindow"][];
      credits?: components["schemas"]["CreditBalance"];
      share?: components["schemas"]["Share"];
      label_caps: components["schemas"]["CapWindow"][];
      raised?: components["schemas"]["Raise"];
      lasting_limit?: string;
    };
    QuotaSummary: {
      id: string;
      scope: string;
      resource: string;
      kind: string;
      unit: string;
      limit?: string;
      soft?: string;
      used: string;
      held: string;
      available?: string;
      utilization?: number;
      /** @enum {string} */
      status?: "active" | "locked" | "exceeded";
      obtainable?: string;
      hidden_limit: boolean;
      share?: components["schemas"]["Share"];
    };
    QuotaTransferred: {
      from?: components["schemas"]["TransferSide"];
      to?: components["schemas"]["TransferSide"];
      resource_id: number;
      amount: string;
      until?: string;
    };
    QuotaUnlocked: {
      scope_id: number;
      resource_id: number;
      version: number;
    };
    QuotaUsage: {
      id: string;
      scope: string;
      resource: string;
      unit: string;
      limit?: string;
      used: string;
      held: string;
      available?: string;
      utilization?: number;
      /** @enum {string} */
      status?: "active" | "locked" | "exceeded";
      revision: number;
      obtainable?: string;
      hidden_limit: boolean;
      accruing?: string;
    };
    QuotaVersion: {
      resource_id: number;
      version: number;
    };
    Raise: {
      increase_id: number;
      amount: string;
      until?: string;
    };
    RebuildProjectionResponse: Record<string, never>;
    Receipt: {
      charge_id: number;
      since?: string;
      /** @enum {string} */
      basis?: "estimated" | "forfeited" | "refunded";
      lines: components["schemas"]["ChargeLine"][];
    };
    ReclaimRequest: {
      request_id: string;
      scope: string;
      resource: string;
      validate_only: boolean;
      key: string;
    };
    Recommendation: {
      /** @enum {string} */
      kind?: "tier" | "raise_limit" | "lower_limit" | "idle_hold" | "leaked_hold";
      scope: string;
      resource: string;
      summary: string;
      evidence: string[];
      saving?: string;
      monthly_saving?: string;
      plan?: components["schemas"]["Plan"];
      template: string;
      hold_ids: number[];
    };
    ReconcileResponse: {
      revision: number;
      leaked: number;
      missing: number;
      differing: number;
      repaired: number;
      rejected: number;
      superseded: number;
      matching: number;
      skipped?: components["schemas"]["ReconcileSkipped"];
      drift: components["schemas"]["HoldDrift"][];
      drift_omitted: number;
      mass_release: string;
      notes: string[];
    };
    ReconcileSkipped: {
      newer: number;
      expiring: number;
      partly_outside: number;
      budgets: number;
      unkeyed: number;
      other_prefix: number;
      waiting: number;
      other_owner: number;
      other_principal: number;
    };
    RecordedCharge: {
      receipt?: components["schemas"]["Receipt"];
      hold_id: number;
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
    };
    RefundReceipt: {
      charge_id: number;
      hold_id: number;
      lines: components["schemas"]["ChargeLine"][];
      repayments: components["schemas"]["Repayment"][];
    };
    RefundRequest: {
      request_id: string;
      lines: components["schemas"]["HoldAmount"][];
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
      spent_at?: string;
      validate_only: boolean;
      charge_id: number;
      charge?: components["schemas"]["RecordedCharge"];
      key: string;
    };
    Refunded: {
      origin?: components["schemas"]["HoldOrigin"];
      lines: components["schemas"]["EventLine"][];
      labels: {
        [key: string]: string;
      };
      spent_at?: string;
    };
    RegisterResourceRequest: {
      request_id: string;
      resource?: components["schemas"]["Resource"];
      validate_only: boolean;
      key: string;
    };
    RegisterResourceResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      name_warnings: string[];
    };
    Rejected: {
      command: string;
      rejection?: components["schemas"]["Rejection"];
    };
    Rejection: {
      malformed?: components["schemas"]["RejectionMalformed"];
      unknown_scopes?: components["schemas"]["RejectionUnknownScopes"];
      unknown_resources?: components["schemas"]["RejectionUnknownResources"];
      unknown_quotas?: components["schemas"]["RejectionUnknownQuotas"];
      unknown_hold?: components["schemas"]["RejectionUnknownHold"];
      exists?: components["schemas"]["RejectionExists"];
      hold_closed?: components["schemas"]["RejectionHoldClosed"];
      locked?: components["schemas"]["RejectionLocked"];
      version_mismatch?: components["schemas"]["RejectionVersionMismatch"];
      sequence_mismatch?: components["schemas"]["RejectionSequenceMismatch"];
      denied?: components["schemas"]["RejectionDenied"];
      limit_conflict?: components["schemas"]["RejectionLimitConflict"];
      request_id_reused?: components["schemas"]["RejectionRequestIdReused"];
      request_id_expired?: components["schemas"]["RejectionRequestIdExpired"];
      uncountable?: components["schemas"]["RejectionUncountable"];
      unknown_template?: components["schemas"]["RejectionUnknownTemplate"];
      unknown_schedule?: components["schemas"]["RejectionUnknownSchedule"];
      hold_too_small?: components["schemas"]["RejectionHoldTooSmall"];
      has_children?: components["schemas"]["RejectionHasChildren"];
      in_use?: components["schemas"]["RejectionInUse"];
      on_loan?: components["schemas"]["RejectionOnLoan"];
      template_version_mismatch?: components["schemas"]["RejectionTemplateVersionMismatch"];
      schema_conflict?: components["schemas"]["RejectionSchemaConflict"];
      schedule_conflict?: components["schemas"]["RejectionScheduleConflict"];
      transfer_not_allowed?: components["schemas"]["RejectionTransferNotAllowed"];
      ttl_too_long?: components["schemas"]["RejectionTtlTooLong"];
      below_use?: components["schemas"]["RejectionBelowUse"];
      part_failed?: components["schemas"]["RejectionPartFailed"];
      precondition_failed?: components["schemas"]["RejectionPreconditionFailed"];
      unbookable?: components["schemas"]["RejectionUnbookable"];
      omitted: number;
    };
    RejectionBelowUse: {
      taken?: components["schemas"]["RejectionTaken"];
      limit: string;
      over_by: string;
    };
    RejectionBookingConflict: {
      quota?: components["schemas"]["QuotaName"];
      at?: string;
      limit: string;
      booked: string;
      holds: string;
      requested: string;
      booking_ids: number[];
      hold_ids: number[];
    };
    RejectionDenied: {
      blocking: components["schemas"]["Blocking"][];
    };
    RejectionExists: {
      what: string;
      name: string;
    };
    RejectionHasChildren: {
      scope: string;
      children: number;
    };
    RejectionHoldClosed: {
      hold_id: number;
      /** @enum {string} */
      state?: "held" | "committed" | "released" | "expired" | "waiting";
      closed_at_revision: number;
    };
    RejectionHoldTooSmall: {
      hold_id: number;
      lines: components["schemas"]["RejectionTooSmall"][];
    };
    RejectionInUse: {
      taken: components["schemas"]["RejectionTaken"][];
    };
    RejectionLimitConflict: {
      quota?: components["schemas"]["QuotaName"];
      other?: components["schemas"]["QuotaName"];
      problem: string;
    };
    RejectionLocked: {
      locks: components["schemas"]["RejectionLockedQuota"][];
    };
    RejectionLockedQuota: {
      quota?: components["schemas"]["QuotaName"];
      lock?: components["schemas"]["Lock"];
    };
    RejectionMalformed: {
      field: string;
      problem: string;
    };
    RejectionOnLoan: {
      transfer_ids: number[];
    };
    RejectionPartFailed: {
      index: number;
      command: string;
      rejection?: components["schemas"]["Rejection"];
    };
    RejectionPreconditionFailed: {
      reason: string;
      violations: string[];
    };
    RejectionRequestIdExpired: {
      oldest_accepted?: string;
    };
    RejectionRequestIdReused: {
      first_revision: number;
    };
    RejectionScheduleConflict: {
      quota?: components["schemas"]["QuotaName"];
      problem: string;
    };
    RejectionSchemaConflict: {
      scope: string;
      problem: string;
    };
    RejectionSequenceFound: {
      quota?: components["schemas"]["QuotaName"];
      expected: number;
      actual: number;
    };
    RejectionSequenceMismatch: {
      found: components["schemas"]["RejectionSequenceFound"][];
    };
    RejectionTaken: {
      quota?: components["schemas"]["QuotaName"];
      used: string;
      held: string;
    };
    RejectionTemplateVersionMismatch: {
      template: string;
      expected: number;
      actual: number;
    };
    RejectionTooSmall: {
      quota?: components["schemas"]["QuotaName"];
      asked: string;
      live: string;
    };
    RejectionTransferNotAllowed: {
      quota?: components["schemas"]["QuotaName"];
    };
    RejectionTtlTooLong: {
      quota?: components["schemas"]["QuotaName"];
      maximum_ms: number;
      asked_ms: number;
    };
    RejectionUnbookable: {
      conflicts: components["schemas"]["RejectionBookingConflict"][];
      earliest_start?: string;
      earliest_end?: string;
    };
    RejectionUncountable: {
      quotas: components["schemas"]["QuotaName"][];
    };
    RejectionUnknownHold: {
      hold_id: number;
    };
    RejectionUnknownQuotas: {
      quotas: components["schemas"]["QuotaName"][];
    };
    RejectionUnknownResources: {
      resources: string[];
    };
    RejectionUnknownSchedule: {
      quota?: components["schemas"]["QuotaName"];
      schedule_id: number;
    };
    RejectionUnknownScopes: {
      scopes: string[];
    };
    RejectionUnknownTemplate: {
      template: string;
    };
    RejectionVersionMismatch: {
      quota?: components["schemas"]["QuotaName"];
      expected: number;
      actual: number;
    };
    ReleaseRequest: {
      request_id: string;
      hold_id: number;
      lines: components["schemas"]["HoldAmount"][];
      validate_only: boolean;
      key: string;
      hold_key: string;
      if_unchanged?: components["schemas"]["HoldCondition"];
      hold_name: string;
      hold_scope: string;
    };
    ReleaseResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
    };
    Released: {
      hold_id: number;
      after?: components["schemas"]["HoldAfter"];
      origin?: components["schemas"]["HoldOrigin"];
    };
    RenewRequest: {
      request_id: string;
      hold_id: number;
      ttl_ms: number;
      validate_only: boolean;
      key: string;
      hold_key: string;
      hold_name: string;
      hold_scope: string;
    };
    RenewResponse: {
      expires_at?: string;
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
    };
    Renewed: {
      hold_id: number;
      expires_at?: string;
      origin?: components["schemas"]["HoldOrigin"];
      terms?: components["schemas"]["JobTerms"];
    };
    Repayment: {
      scope_id: number;
      resource_id: number;
      payment?: components["schemas"]["Payment"];
      forfeited: boolean;
      scope: string;
      resource: string;
    };
    ReportFindingRequest: {
      alert_scope: string;
      alert: string;
      scope: string;
      resource: string;
      detail: string;
    };
    ReportLeaseRequest: {
      request_id: string;
      hold_id: number;
      used: string;
      top_up: string;
      ttl_ms?: number;
      close: boolean;
      validate_only: boolean;
      key: string;
      hold_key: string;
      hold_name: string;
      hold_scope: string;
    };
    ReportLeaseResponse: {
      revision: number;
      replayed: boolean;
      closed: boolean;
      total: string;
      expires_at?: string;
      ttl_ms: number;
      charged: string;
      warnings: components["schemas"]["Blocking"][];
      warnings_omitted: number;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      charge_id: number;
    };
    ReportedCost: {
      base: string;
      markup: string;
    };
    Reservation: {
      booking_id: number;
      scope: string;
      resource: string;
      amount: string;
      start_time?: string;
      end_time?: string;
      purpose: string;
      replayed: boolean;
      revision: number;
      would_write: components["schemas"]["Event"][];
      notes: string[];
    };
    ReserveRequest: {
      request_id: string;
      lines: components["schemas"]["Line"][];
      /** @enum {string} */
      mode?: "strict" | "partial" | "check" | "force" | "overdraft";
      commit: boolean;
      ttl_ms?: number;
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
      largest_holders: number;
      booking_id: number;
      wait_ms?: number;
      priority: number;
      preemptible: boolean;
      confirm_release: boolean;
      key: string;
      lasting: boolean;
      defer_cost: boolean;
      lease: boolean;
      cost: string;
      alternatives: components["schemas"]["Alternative"][];
      run_ms?: number;
      acknowledge_within_ms?: number;
      name: string;
      report_budget: boolean;
      minimum_cost: string;
      optional_resources: string[];
      if_unchanged?: components["schemas"]["HoldCondition"];
    };
    ReserveResponse: {
      hold_id: number;
      revision: number;
      replayed: boolean;
      /** @enum {string} */
      outcome?: "granted" | "partial" | "waiting";
      granted: string[];
      expires_at?: string;
      warnings: components["schemas"]["Blocking"][];
      warnings_omitted: number;
      deadline?: string;
      displaced: components["schemas"]["Hold"][];
      displaced_omitted: number;
      ttl_ms: number;
      held_cost: string;
      alternative: number;
      remaining_budget: string;
      overdraft?: components["schemas"]["Overdraft"];
      hold_ended: boolean;
      notes: string[];
      charge_id: number;
    };
    Reserved: {
      hold_id: number;
      lines: components["schemas"]["EventLine"][];
      committed: boolean;
      forced: boolean;
      expires_at?: string;
      job: string;
      consumer: string;
      labels: {
        [key: string]: string;
      };
      granted: string[];
      overruns: components["schemas"]["Overrun"][];
      priority: number;
      preemptible: boolean;
      confirm_release: boolean;
      queued_at?: string;
      actor: string;
      lasting: boolean;
      defer_cost: boolean;
      lease: boolean;
      terms?: components["schemas"]["JobTerms"];
      name: string;
      overdraft?: components["schemas"]["Overdraft"];
    };
    ResetQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      if_version?: number;
      validate_only: boolean;
      key: string;
    };
    ResizeRequest: {
      request_id: string;
      hold_id: number;
      lines: components["schemas"]["HoldAmount"][];
      validate_only: boolean;
      key: string;
      hold_key: string;
      if_unchanged?: components["schemas"]["HoldCondition"];
      hold_name: string;
      hold_scope: string;
    };
    ResizeResponse: {
      revision: number;
      replayed: boolean;
      warnings: components["schemas"]["Blocking"][];
      warnings_omitted: number;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      unchanged: boolean;
      notes: string[];
      charge_id: number;
      returned?: components["schemas"]["Returned"];
    };
    Resized: {
      hold_id: number;
      after?: components["schemas"]["HoldAfter"];
      overruns: components["schemas"]["Overrun"][];
      origin?: components["schemas"]["HoldOrigin"];
    };
    Resource: {
      name: string;
      unit: string;
      decimals: number;
      /** @enum {string} */
      kind?: "capacity" | "budget";
    };
    ResourceDeleted: {
      resource_id: number;
      resource: string;
    };
    ResourcePolicy: {
      resource: string;
      policy?: components["schemas"]["Policy"];
    };
    ResourceRegistered: {
      resource_id: number;
      resource?: components["schemas"]["Resource"];
    };
    ResourceTotal: {
      resource: string;
      unit: string;
      used: string;
      held: string;
      limit?: string;
      utilization?: number;
      quotas: number;
    };
    ResourceUpdated: {
      resource_id: number;
      resource: string;
      decimals: number;
      previous_decimals: number;
    };
    Returned: {
      lines: components["schemas"]["HoldAmount"][];
      repayments: components["schemas"]["Repayment"][];
    };
    RevokeApiKeyRequest: {
      request_id: string;
      name: string;
      validate_only: boolean;
      cascade: boolean;
      key: string;
    };
    RevokeRoleRequest: {
      request_id: string;
      principal: string;
      role: string;
      scope: string;
      validate_only: boolean;
      key: string;
    };
    RoleDefinition: {
      name: string;
      permissions: string[];
      shipped: boolean;
    };
    RoleGrant: {
      principal: string;
      role: string;
      scope: string;
    };
    RotateApiKeyRequest: {
      request_id: string;
      name: string;
      token_hash: string;
      expires_at?: string;
      validate_only: boolean;
      overlap_ms: number;
      key: string;
    };
    RuleApplied: {
      scope: string;
      rule_scope: string;
      rule: string;
      template: string;
      template_version: number;
      quotas: components["schemas"]["AssignedQuota"][];
    };
    RuleCandidate: {
      rule?: components["schemas"]["AssignmentRule"];
      matches: boolean;
      wins: boolean;
      reason: string;
    };
    RuleDeleted: {
      scope: string;
      name: string;
    };
    RuleStatus: {
      rule?: components["schemas"]["AssignmentRule"];
      scanning: boolean;
    };
    ScanAdvanced: {
      scope: string;
      visited: number;
      changed: boolean;
      hindered: boolean;
      done: boolean;
    };
    ScheduleCancelled: {
      scope_id: number;
      resource_id: number;
      schedule_id: number;
      version: number;
      drain: string;
    };
    ScheduleFailed: {
      scope_id: number;
      resource_id: number;
      schedule_id: number;
      rejection?: components["schemas"]["Rejection"];
      version: number;
    };
    Scheduled: {
      schedule_id: number;
      start?: string;
      change?: components["schemas"]["Policy"];
      limit_override?: components["schemas"]["LimitOverride"];
      reason: string;
      actor: string;
      change_mask?: string;
    };
    Scope: {
      path: string;
      kind: string;
      children: number;
      labels: {
        [key: string]: string;
      };
      schema: string;
      /** @enum {string} */
      child_policy?: "each_within_parent" | "sum_within_parent" | "unchecked";
      template?: components["schemas"]["AppliedTemplate"];
    };
    ScopeChangeResponse: {
      revision: number;
      replayed: boolean;
      warnings: components["schemas"]["Blocking"][];
      would_write: components["schemas"]["Event"][];
      warnings_omitted: number;
      would_write_omitted: number;
      name_warnings: string[];
      notes: string[];
    };
    ScopeCreated: {
      scope_id: number;
      path: string;
      kind: string;
      labels: {
        [key: string]: string;
      };
      rules?: components["schemas"]["TreeRules"];
    };
    ScopeDeleted: {
      scope_id: number;
      path: string;
      below: number[];
    };
    ScopeMoved: {
      scope_id: number;
      from: string;
      to: string;
      overruns: components["schemas"]["Overrun"][];
      forced: boolean;
    };
    ScopePermissions: {
      scope: string;
      permissions: string[];
    };
    ScopeUpdated: {
      scope_id: number;
      path: string;
      labels: {
        [key: string]: string;
      };
      rules?: components["schemas"]["TreeRules"];
    };
    SetPriceRequest: {
      request_id: string;
      resource: string;
      amount: string;
      per_hour: boolean;
      scope: string;
      into: string;
      effective_at?: string;
      validate_only: boolean;
      per_million: boolean;
      labels: {
        [key: string]: string;
      };
      key: string;
      effective_from_now_ms: number;
    };
    SetPriceResponse: {
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      zero_limits: components["schemas"]["QuotaName"][];
      notes: string[];
    };
    SetQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      policy?: components["schemas"]["Policy"];
      update_mask?: string;
      effective_at?: string;
      if_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
      effective_from_now_ms: number;
    };
    Share: {
      guaranteed: string;
      borrowed: string;
      idle: string;
      preemptible: string;
      earmarked: string;
      share_per_mille?: number;
      notice_ms: number;
      average_borrowed: string;
    };
    SignIn: {
      auth_enabled: boolean;
      authorization_endpoint: string;
      client_id: string;
      oauth_scope: string;
    };
    SilenceAlertRequest: {
      request_id: string;
      scope: string;
      name: string;
      for_ms: number;
      validate_only: boolean;
      key: string;
    };
    Snapshot: {
      resources: components["schemas"]["Resource"][];
      scopes: components["schemas"]["Scope"][];
      quotas: components["schemas"]["QuotaState"][];
      holds: components["schemas"]["Hold"][];
      waiters: components["schemas"]["Hold"][];
    };
    SnapshotEnd: {
      log_time?: string;
    };
    StandingDenial: {
      time?: string;
      lines: components["schemas"]["HoldAmount"][];
      description: string;
    };
    StandingHold: {
      hold_id: number;
      lines: components["schemas"]["HoldAmount"][];
      job: string;
      created_at?: string;
      ends_at?: string;
      preemptible: boolean;
      has_notice: boolean;
      name: string;
    };
    StandingSpend: {
      start?: string;
      end?: string;
      spent: string;
    };
    StartCostRequest: {
      request_id: string;
      hold_id: number;
      validate_only: boolean;
      key: string;
      hold_key: string;
      if_unchanged?: components["schemas"]["HoldCondition"];
      hold_name: string;
      hold_scope: string;
    };
    StatePart: {
      revision: number;
      records: string[];
      checkpoint: string;
      verifier_key: string;
    };
    Statement: {
      number: string;
      scope: string;
      customer_id: number;
      ancestor_ids: number[];
      month: string;
      tz: string;
      start?: string;
      end?: string;
      closed_at?: string;
      lines: components["schemas"]["StatementLine"][];
      cost: string;
      credits_applied: string;
      carried_in: string;
      due: string;
      carried_out: string;
      previous_hash: string;
      hash: string;
      discounts: string;
      payments: string;
    };
    StatementLine: {
      resource: string;
      labels: {
        [key: string]: string;
      };
      quantity: string;
      unit_price: string;
      per_hour: boolean;
      cost: string;
      /** @enum {string} */
      basis?: "estimated" | "forfeited" | "refunded";
      adjusts: string;
    };
    StatusResponse: {
      cluster: string;
      nodes: components["schemas"]["NodeStatus"][];
    };
    SuggestedIncrease: {
      scope: string;
      resource: string;
      amount: string;
      window: string;
      selector: string;
      guarantee: boolean;
    };
    TakeSnapshotResponse: {
      node_id: number;
      snapshot_index: number;
    };
    Template: {
      name: string;
      version: number;
      description: string;
      quotas: components["schemas"]["ResourcePolicy"][];
    };
    TemplateApplied: {
      scope_id: number;
      path: string;
      template: string;
      version: number;
      quotas: components["schemas"]["QuotaVersion"][];
    };
    TemplateChangeResponse: {
      version: number;
      revision: number;
      replayed: boolean;
      would_write: components["schemas"]["Event"][];
      would_write_omitted: number;
      notes: string[];
    };
    TemplatePolicy: {
      resource_id: number;
      policy?: components["schemas"]["Policy"];
    };
    TemplatePut: {
      name: string;
      version: number;
      description: string;
      quotas: components["schemas"]["TemplatePolicy"][];
    };
    TestAlertRequest: {
      request_id: string;
      scope: string;
      name: string;
      validate_only: boolean;
      key: string;
    };
    TimeRefused: {
      clock?: string;
      node_id: number;
    };
    TokenBucket: {
      tokens: string;
      full_at?: string;
    };
    Touched: {
      scope_id: number;
      scope: string;
      resource_id: number;
      resource: string;
      used: string;
      held: string;
      sequence: number;
      used_change: string;
      held_change: string;
      grace?: components["schemas"]["Clock"];
      burst?: components["schemas"]["Clock"];
    };
    TransferQuotaRequest: {
      request_id: string;
      resource: string;
      from: string;
      to: string;
      amount: string;
      until?: string;
      if_from_version?: number;
      if_to_version?: number;
      validate_only: boolean;
      force: boolean;
      key: string;
      until_from_now_ms: number;
    };
    TransferReturned: {
      transfer_id: number;
      from?: components["schemas"]["TransferSide"];
      to?: components["schemas"]["TransferSide"];
      resource_id: number;
      lent: string;
      given: string;
      received: string;
      asked_scope_id?: number;
    };
    TransferSide: {
      scope_id: number;
      limit: string;
      version: number;
      drain: string;
    };
    TreeEntry: {
      scope?: components["schemas"]["Scope"];
      quotas: components["schemas"]["QuotaSummary"][];
      quotas_omitted: number;
    };
    TreeRules: {
      schema: string;
      /** @enum {string} */
      child_policy?: "each_within_parent" | "sum_within_parent" | "unchecked";
    };
    Unchanged: {
      command: string;
      version: number;
    };
    UnlockQuotaRequest: {
      request_id: string;
      scope: string;
      resource: string;
      if_version?: number;
      validate_only: boolean;
      key: string;
    };
    UnusedRequestIds: {
      from?: string;
      to?: string;
    };
    UpdateClusterSettingsRequest: {
      request_id: string;
      settings?: components["schemas"]["ClusterSettings"];
      validate_only: boolean;
      key: string;
    };
    UpdateHoldRequest: {
      request_id: string;
      hold_id: number;
      validate_only: boolean;
      priority?: number;
      run_ms?: number;
      acknowledge: boolean;
      key: string;
      hold_key: string;
      hold_name: string;
      hold_scope: string;
    };
    UpdateResourceRequest: {
      request_id: string;
      resource: string;
      decimals: number;
      validate_only: boolean;
      key: string;
    };
    UpdateScopeRequest: {
      request_id: string;
      path: string;
      labels?: {
        [key: string]: string;
      };
      schema: string;
      /** @enum {string} */
      child_policy?: "each_within_parent" | "sum_within_parent" | "unchecked";
      validate_only: boolean;
      patch: boolean;
      remove_labels: string[];
      key: string;
    };
    UpgradeChange: {
      subject: string;
      text: string;
    };
    UpgradeClusterRequest: {
      version: number;
      unused_request_ids?: components["schemas"]["UnusedRequestIds"];
      new_ledger: boolean;
    };
    UpgradeClusterResponse: {
      previous_version: number;
      version: number;
      revision: number;
      reopened_from?: string;
    };
    Usage: {
      scope: string;
      depth: number;
      resource: string;
      used: string;
      held: string;
      effective_limit?: string;
      available?: string;
      utilisation?: string;
      obtainable?: string;
      hidden_limit: boolean;
    };
    UsageAnomaly: {
      scope: string;
      resource: string;
      time?: string;
      value: number;
      score: number;
      reason: string;
      /** @enum {string} */
      measure?: "peak" | "spend";
    };
    UsageBucket: {
      start?: string;
      last: string;
      peak: string;
      average: string;
    };
    UsageCounts: {
      scopes: number;
      quotas: number;
      over: number;
      idle: number;
      fullest_scope: string;
      fullest_utilisation: string;
    };
    UsageHistory: {
      scope: string;
      /** @enum {string} */
      period?: "minute" | "hour" | "day";
      points: components["schemas"]["UsagePoint"][];
      revision: number;
    };
    UsagePoint: {
      resource: string;
      start?: string;
      last: string;
      peak: string;
      average: string;
    };
    UsageSum: {
      resource: string;
      used: string;
      held: string;
      counts?: components["schemas"]["UsageCounts"];
    };
    UsageTrend: {
      scope: string;
      resource: string;
      unit: string;
      /** @enum {string} */
      measure?: "peak" | "spend";
      /** @enum {string} */
      direction?: "steady" | "rising" | "falling";
      average: number;
      change_per_day: number;
      change_percent: number;
      days: number;
    };
    VoidCreditRequest: {
      request_id: string;
      scope: string;
      resource: string;
      name: string;
      validate_only: boolean;
      key: string;
    };
    Waiter: {
      hold?: components["schemas"]["Hold"];
      position: number;
      entitled: boolean;
      /** @enum {string} */
      earmark?: "claim" | "dependent_claim" | "head";
    };
    WatchResponse: {
      revision: number;
      events?: components["schemas"]["WatchedEvents"];
      bookmark?: components["schemas"]["Bookmark"];
      caught_up?: components["schemas"]["CaughtUp"];
      fell_behind?: components["schemas"]["FellBehind"];
      snapshot?: components["schemas"]["Snapshot"];
      snapshot_end?: components["schemas"]["SnapshotEnd"];
      epoch_id: number;
      confined: boolean;
    };
    WatchedEvents: {
      events: components["schemas"]["Event"][];
    };
    WhatIfCaveat: {
      kind: string;
      count: number;
      message: string;
    };
    WhatIfDifference: {
      scope: string;
      resource: string;
      actor: string;
      newly_denied: number;
      newly_admitted: number;
      changed_amounts: number;
      sample_revisions: number[];
      explanation: string;
    };
    Window: {
      start?: string;
      end?: string;
    };
    WindowId: {
      window_ms: number;
      first_revision: number;
    };
    WithdrawIncreaseRequest: {
      request_id: string;
      increase_id: number;
      validate_only: boolean;
      key: string;
    };
  };
  responses: never;
  parameters: never;
  requestBodies: never;
  headers: never;
  pathItems: never;
}
export type AccessChanged = components["schemas"]["AccessChanged"];
export type Accrued = components["schemas"]["Accrued"];
export type AddCreditRequest = components["schemas"]["AddCreditRequest"];
export type AdjustQuotaRequest = components["schemas"]["AdjustQuotaRequest"];
export type AdvanceChannelRequest = components["schemas"]["AdvanceChannelRequest"];
export type Alert = components["schemas"]["Alert"];
export type AlertChecked = components["schemas"]["AlertChecked"];
export type AlertDeleted = components["schemas"]["AlertDeleted"];
export type AlertNotice = components["schemas"]["AlertNotice"];
export type AlertSilenced = components["schemas"]["AlertSilenced"];
export type AlertStatus = components["schemas"]["AlertStatus"];
export type Allocation = components["schemas"]["Allocation"];
export type Alternative = components["schemas"]["Alternative"];
export type AmendCreditRequest = components["schemas"]["AmendCreditRequest"];
export type ApiKey = components["schemas"]["ApiKey"];
export type ApiKeyResponse = components["schemas"]["ApiKeyResponse"];
export type AppliedTemplate = components["schemas"]["AppliedTemplate"];
export type ApplyAndPruneRequest = components["schemas"]["ApplyAndPruneRequest"];
export type ApplyPlanRequest = components["schemas"]["ApplyPlanRequest"];
export type ApplyPlanResponse = components["schemas"]["ApplyPlanResponse"];
export type ApplyTemplateRequest = components["schemas"]["ApplyTemplateRequest"];
export type ApplyTemplateResponse = components["schemas"]["ApplyTemplateResponse"];
export type ApproveIncreaseRequest = components["schemas"]["ApproveIncreaseRequest"];
export type AskIncreaseRequest = components["schemas"]["AskIncreaseRequest"];
export type AssignedQuota = components["schemas"]["AssignedQuota"];
export type AssignmentRule = components["schemas"]["AssignmentRule"];
export type AuditedOperation = components["schemas"]["AuditedOperation"];
export type AutoApprove = components["schemas"]["AutoApprove"];
export type Autoscale = components["schemas"]["Autoscale"];
export type BackTestError = components["schemas"]["BackTestError"];
export type Balance = components["schemas"]["Balance"];
export type BatchCommand = components["schemas"]["BatchCommand"];
export type BatchRequest = components["schemas"]["BatchRequest"];
export type BatchResponse = components["schemas"]["BatchResponse"];
export type BatchResult = components["schemas"]["BatchResult"];
export type Billed = components["schemas"]["Billed"];
export type Billing = components["schemas"]["Billing"];
export type BillingLine = components["schemas"]["BillingLine"];
export type Blocking = components["schemas"]["Blocking"];
export type Booking = components["schemas"]["Booking"];
export type BookingCreated = components["schemas"]["BookingCreated"];
export type BookingEnded = components["schemas"]["BookingEnded"];
export type BookingExtended = components["schemas"]["BookingExtended"];
export type BookingLine = components["schemas"]["BookingLine"];
export type Bookmark = components["schemas"]["Bookmark"];
export type BoundStatus = components["schemas"]["BoundStatus"];
export type BudgetExhausted = components["schemas"]["BudgetExhausted"];
export type CancelBookingRequest = components["schemas"]["CancelBookingRequest"];
export type CancelScheduleRequest = components["schemas"]["CancelScheduleRequest"];
export type CapWindow = components["schemas"]["CapWindow"];
export type CaughtUp = components["schemas"]["CaughtUp"];
export type ChangeResponse = components["schemas"]["ChangeResponse"];
export type ChannelAdvanced = components["schemas"]["ChannelAdvanced"];
export type ChannelStatus = components["schemas"]["ChannelStatus"];
export type Charge = components["schemas"]["Charge"];
export type ChargeLine = components["schemas"]["ChargeLine"];
export type CheckAllocationResponse = components["schemas"]["CheckAllocationResponse"];
export type CheckPermissionResponse = components["schemas"]["CheckPermissionResponse"];
export type CheckPlacementResponse = components["schemas"]["CheckPlacementResponse"];
export type CheckedLine = components["schemas"]["CheckedLine"];
export type ClaimKeyRequest = components["schemas"]["ClaimKeyRequest"];
export type Clock = components["schemas"]["Clock"];
export type ClockEnded = components["schemas"]["ClockEnded"];
export type CloseInvoicesRequest = components["schemas"]["CloseInvoicesRequest"];
export type CloseInvoicesResponse = components["schemas"]["CloseInvoicesResponse"];
export type ClusterChangeResponse = components["schemas"]["ClusterChangeResponse"];
export type ClusterSettings = components["schemas"]["ClusterSettings"];
export type ClusterSettingsUpdated = components["schemas"]["ClusterSettingsUpdated"];
export type ClusterUpgraded = components["schemas"]["ClusterUpgraded"];
export type CommitRequest = components["schemas"]["CommitRequest"];
export type CommitResponse = components["schemas"]["CommitResponse"];
export type Committed = components["schemas"]["Committed"];
export type CompactEventsRequest = components["schemas"]["CompactEventsRequest"];
export type CompactEventsResponse = components["schemas"]["CompactEventsResponse"];
export type Constraint = components["schemas"]["Constraint"];
export type ConsumeRequest = components["schemas"]["ConsumeRequest"];
export type ConsumeResponse = components["schemas"]["ConsumeResponse"];
export type Consumed = components["schemas"]["Consumed"];
export type ConsumerQuota = components["schemas"]["ConsumerQuota"];
export type Cost = components["schemas"]["Cost"];
export type CostLine = components["schemas"]["CostLine"];
export type CostProjection = components["schemas"]["CostProjection"];
export type CostRow = components["schemas"]["CostRow"];
export type CostStarted = components["schemas"]["CostStarted"];
export type CountDenialsRequest = components["schemas"]["CountDenialsRequest"];
export type CountedDenials = components["schemas"]["CountedDenials"];
export type Counters = components["schemas"]["Counters"];
export type CreateApiKeyRequest = components["schemas"]["CreateApiKeyRequest"];
export type CreateBookingRequest = components["schemas"]["CreateBookingRequest"];
export type CreateBookingResponse = components["schemas"]["CreateBookingResponse"];
export type CreateScopeRequest = components["schemas"]["CreateScopeRequest"];
export type Credit = components["schemas"]["Credit"];
export type CreditBalance = components["schemas"]["CreditBalance"];
export type CreditChangeResponse = components["schemas"]["CreditChangeResponse"];
export type CreditPayment = components["schemas"]["CreditPayment"];
export type CreditTerms = components["schemas"]["CreditTerms"];
export type CurrentPeriod = components["schemas"]["CurrentPeriod"];
export type DeleteAlertRequest = components["schemas"]["DeleteAlertRequest"];
export type DeleteQuotaRequest = components["schemas"]["DeleteQuotaRequest"];
export type DeleteResourceRequest = components["schemas"]["DeleteResourceRequest"];
export type DeleteRoleRequest = components["schemas"]["DeleteRoleRequest"];
export type DeleteRuleRequest = components["schemas"]["DeleteRuleRequest"];
export type DeleteScopeRequest = components["schemas"]["DeleteScopeRequest"];
export type DenialCount = components["schemas"]["DenialCount"];
export type DenialsCounted = components["schemas"]["DenialsCounted"];
export type DenyIncreaseRequest = components["schemas"]["DenyIncreaseRequest"];
export type Dequeued = components["schemas"]["Dequeued"];
export type DisableInvoicesRequest = components["schemas"]["DisableInvoicesRequest"];
export type Drift = components["schemas"]["Drift"];
export type Earmarked = components["schemas"]["Earmarked"];
export type EnableInvoicesRequest = components["schemas"]["EnableInvoicesRequest"];
export type Enrollment = components["schemas"]["Enrollment"];
export type EpochStarted = components["schemas"]["EpochStarted"];
export type Event = components["schemas"]["Event"];
export type EventAlternative = components["schemas"]["EventAlternative"];
export type EventLine = components["schemas"]["EventLine"];
export type EventsCompacted = components["schemas"]["EventsCompacted"];
export type Exceptions = components["schemas"]["Exceptions"];
export type ExchangedCode = components["schemas"]["ExchangedCode"];
export type ExpireArchiveResponse = components["schemas"]["ExpireArchiveResponse"];
export type Expired = components["schemas"]["Expired"];
export type ExplainWaiterResponse = components["schemas"]["ExplainWaiterResponse"];
export type ExportEventsResponse = components["schemas"]["ExportEventsResponse"];
export type ExportPlanResponse = components["schemas"]["ExportPlanResponse"];
export type ExtendBookingRequest = components["schemas"]["ExtendBookingRequest"];
export type FellBehind = components["schemas"]["FellBehind"];
export type ForecastPoint = components["schemas"]["ForecastPoint"];
export type GetAnalyticsResponse = components["schemas"]["GetAnalyticsResponse"];
export type GetAnomaliesResponse = components["schemas"]["GetAnomaliesResponse"];
export type GetAssignmentResponse = components["schemas"]["GetAssignmentResponse"];
export type GetBookingResponse = components["schemas"]["GetBookingResponse"];
export type GetChargeResponse = components["schemas"]["GetChargeResponse"];
export type GetCheckpointResponse = components["schemas"]["GetCheckpointResponse"];
export type GetClusterSettingsResponse = components["schemas"]["GetClusterSettingsResponse"];
export type GetConsumerViewResponse = components["schemas"]["GetConsumerViewResponse"];
export type GetCostReportResponse = components["schemas"]["GetCostReportResponse"];
export type GetDenialsResponse = components["schemas"]["GetDenialsResponse"];
export type GetDriftResponse = components["schemas"]["GetDriftResponse"];
export type GetForecastResponse = components["schemas"]["GetForecastResponse"];
export type GetHistoryResponse = components["schemas"]["GetHistoryResponse"];
export type GetHoldResponse = components["schemas"]["GetHoldResponse"];
export type GetIdentityResponse = components["schemas"]["GetIdentityResponse"];
export type GetIncreaseResponse = components["schemas"]["GetIncreaseResponse"];
export type GetOverviewResponse = components["schemas"]["GetOverviewResponse"];
export type GetProofResponse = components["schemas"]["GetProofResponse"];
export type GetQuotaResponse = components["schemas"]["GetQuotaResponse"];
export type GetRecommendationsResponse = components["schemas"]["GetRecommendationsResponse"];
export type GetScopeResponse = components["schemas"]["GetScopeResponse"];
export type GetStandingLinkResponse = components["schemas"]["GetStandingLinkResponse"];
export type GetStandingResponse = components["schemas"]["GetStandingResponse"];
export type GetStatementResponse = components["schemas"]["GetStatementResponse"];
export type GetTemplateResponse = components["schemas"]["GetTemplateResponse"];
export type GetTimeResponse = components["schemas"]["GetTimeResponse"];
export type GetTrendsResponse = components["schemas"]["GetTrendsResponse"];
export type GetUsageResponse = components["schemas"]["GetUsageResponse"];
export type GetUsageSeriesResponse = components["schemas"]["GetUsageSeriesResponse"];
export type GetWhatIfResponse = components["schemas"]["GetWhatIfResponse"];
export type GrantRoleRequest = components["schemas"]["GrantRoleRequest"];
export type HistoryPoint = components["schemas"]["HistoryPoint"];
export type Hold = components["schemas"]["Hold"];
export type HoldAfter = components["schemas"]["HoldAfter"];
export type HoldAlternative = components["schemas"]["HoldAlternative"];
export type HoldAmount = components["schemas"]["HoldAmount"];
export type HoldCondition = components["schemas"]["HoldCondition"];
export type HoldDrift = components["schemas"]["HoldDrift"];
export type HoldLine = components["schemas"]["HoldLine"];
export type HoldOrigin = components["schemas"]["HoldOrigin"];
export type HoldUpdated = components["schemas"]["HoldUpdated"];
export type Holder = components["schemas"]["Holder"];
export type HolderSum = components["schemas"]["HolderSum"];
export type IdempotencyStatus = components["schemas"]["IdempotencyStatus"];
export type Increase = components["schemas"]["Increase"];
export type IncreaseChanged = components["schemas"]["IncreaseChanged"];
export type IncreaseResponse = components["schemas"]["IncreaseResponse"];
export type InitAuthRequest = components["schemas"]["InitAuthRequest"];
export type InitializeResponse = components["schemas"]["InitializeResponse"];
export type InvoicesClosed = components["schemas"]["InvoicesClosed"];
export type Itemization = components["schemas"]["Itemization"];
export type JobTerms = components["schemas"]["JobTerms"];
export type LeaseReported = components["schemas"]["LeaseReported"];
export type LimitOverride = components["schemas"]["LimitOverride"];
export type LimitScaled = components["schemas"]["LimitScaled"];
export type Line = components["schemas"]["Line"];
export type LineDrift = components["schemas"]["LineDrift"];
export type LineItem = components["schemas"]["LineItem"];
export type LinkProblem = components["schemas"]["LinkProblem"];
export type ListAlertsResponse = components["schemas"]["ListAlertsResponse"];
export type ListApiKeysResponse = components["schemas"]["ListApiKeysResponse"];
export type ListBalancesResponse = components["schemas"]["ListBalancesResponse"];
export type ListBookingsResponse = components["schemas"]["ListBookingsResponse"];
export type ListChannelsResponse = components["schemas"]["ListChannelsResponse"];
export type ListChargesResponse = components["schemas"]["ListChargesResponse"];
export type ListCreditsResponse = components["schemas"]["ListCreditsResponse"];
export type ListEventsResponse = components["schemas"]["ListEventsResponse"];
export type ListGrantsResponse = components["schemas"]["ListGrantsResponse"];
export type ListHoldersResponse = components["schemas"]["ListHoldersResponse"];
export type ListHoldsResponse = components["schemas"]["ListHoldsResponse"];
export type ListIncidentsResponse = components["schemas"]["ListIncidentsResponse"];
export type ListIncreasesResponse = components["schemas"]["ListIncreasesResponse"];
export type ListMembersResponse = components["schemas"]["ListMembersResponse"];
export type ListPricesResponse = components["schemas"]["ListPricesResponse"];
export type ListProjectionsResponse = components["schemas"]["ListProjectionsResponse"];
export type ListQueueResponse = components["schemas"]["ListQueueResponse"];
export type ListQuotasResponse = components["schemas"]["ListQuotasResponse"];
export type ListResourcesResponse = components["schemas"]["ListResourcesResponse"];
export type ListRolesResponse = components["schemas"]["ListRolesResponse"];
export type ListRulesResponse = components["schemas"]["ListRulesResponse"];
export type ListScopesResponse = components["schemas"]["ListScopesResponse"];
export type ListStatementsResponse = components["schemas"]["ListStatementsResponse"];
export type ListTemplatesResponse = components["schemas"]["ListTemplatesResponse"];
export type ListTreeResponse = components["schemas"]["ListTreeResponse"];
export type ListUndeliveredResponse = components["schemas"]["ListUndeliveredResponse"];
export type ListUpgradeChangesResponse = components["schemas"]["ListUpgradeChangesResponse"];
export type ListUtilizationResponse = components["schemas"]["ListUtilizationResponse"];
export type LiveData = components["schemas"]["LiveData"];
export type LiveMessage = components["schemas"]["LiveMessage"];
export type Loan = components["schemas"]["Loan"];
export type Lock = components["schemas"]["Lock"];
export type LockQuotaRequest = components["schemas"]["LockQuotaRequest"];
export type Member = components["schemas"]["Member"];
export type MoveNodeResponse = components["schemas"]["MoveNodeResponse"];
export type MoveScopeRequest = components["schemas"]["MoveScopeRequest"];
export type NodeStatus = components["schemas"]["NodeStatus"];
export type NoticeWithdrawn = components["schemas"]["NoticeWithdrawn"];
export type Notification = components["schemas"]["Notification"];
export type Overdraft = components["schemas"]["Overdraft"];
export type OverrideQuotaRequest = components["schemas"]["OverrideQuotaRequest"];
export type OverrideSwitched = components["schemas"]["OverrideSwitched"];
export type Overrun = components["schemas"]["Overrun"];
export type ParsedPrices = components["schemas"]["ParsedPrices"];
export type Part = components["schemas"]["Part"];
export type Payment = components["schemas"]["Payment"];
export type PlacementCandidate = components["schemas"]["PlacementCandidate"];
export type PlacementLine = components["schemas"]["PlacementLine"];
export type Plan = components["schemas"]["Plan"];
export type PlanPart = components["schemas"]["PlanPart"];
export type PlannedException = components["schemas"]["PlannedException"];
export type PlannedPrice = components["schemas"]["PlannedPrice"];
export type PlannedScope = components["schemas"]["PlannedScope"];
export type PlannedTemplate = components["schemas"]["PlannedTemplate"];
export type Policy = components["schemas"]["Policy"];
export type Posting = components["schemas"]["Posting"];
export type Preempted = components["schemas"]["Preempted"];
export type PreemptionOverdue = components["schemas"]["PreemptionOverdue"];
export type PreparePlanResponse = components["schemas"]["PreparePlanResponse"];
export type Price = components["schemas"]["Price"];
export type PriceSet = components["schemas"]["PriceSet"];
export type Probe = components["schemas"]["Probe"];
export type Problem = components["schemas"]["Problem"];
export type Projection = components["schemas"]["Projection"];
export type PutAlertRequest = components["schemas"]["PutAlertRequest"];
export type PutRoleRequest = components["schemas"]["PutRoleRequest"];
export type PutRuleRequest = components["schemas"]["PutRuleRequest"];
export type PutTemplateRequest = components["schemas"]["PutTemplateRequest"];
export type QueueCursor = components["schemas"]["QueueCursor"];
export type QueueScanned = components["schemas"]["QueueScanned"];
export type Queued = components["schemas"]["Queued"];
export type QueuedOverdraft = components["schemas"]["QueuedOverdraft"];
export type Quota = components["schemas"]["Quota"];
export type QuotaAnalytics = components["schemas"]["QuotaAnalytics"];
export type QuotaAssignment = components["schemas"]["QuotaAssignment"];
export type QuotaChangeResponse = components["schemas"]["QuotaChangeResponse"];
export type QuotaDeleted = components["schemas"]["QuotaDeleted"];
export type QuotaDrift = components["schemas"]["QuotaDrift"];
export type QuotaForecast = components["schemas"]["QuotaForecast"];
export type QuotaLocked = components["schemas"]["QuotaLocked"];
export type QuotaName = components["schemas"]["QuotaName"];
export type QuotaPage = components["schemas"]["QuotaPage"];
export type QuotaReset = components["schemas"]["QuotaReset"];
export type QuotaScheduled = components["schemas"]["QuotaScheduled"];
export type QuotaSet = components["schemas"]["QuotaSet"];
export type QuotaStanding = components["schemas"]["QuotaStanding"];
export type QuotaState = components["schemas"]["QuotaState"];
export type QuotaSummary = components["schemas"]["QuotaSummary"];
export type QuotaTransferred = components["schemas"]["QuotaTransferred"];
export type QuotaUnlocked = components["schemas"]["QuotaUnlocked"];
export type QuotaUsage = components["schemas"]["QuotaUsage"];
export type QuotaVersion = components["schemas"]["QuotaVersion"];
export type Raise = components["schemas"]["Raise"];
export type RebuildProjectionResponse = components["schemas"]["RebuildProjectionResponse"];
export type Receipt = components["schemas"]["Receipt"];
export type ReclaimRequest = components["schemas"]["ReclaimRequest"];
export type Recommendation = components["schemas"]["Recommendation"];
export type ReconcileResponse = components["schemas"]["ReconcileResponse"];
export type ReconcileSkipped = components["schemas"]["ReconcileSkipped"];
export type RecordedCharge = components["schemas"]["RecordedCharge"];
export type RefundReceipt = components["schemas"]["RefundReceipt"];
export type RefundRequest = components["schemas"]["RefundRequest"];
export type Refunded = components["schemas"]["Refunded"];
export type RegisterResourceRequest = components["schemas"]["RegisterResourceRequest"];
export type RegisterResourceResponse = components["schemas"]["RegisterResourceResponse"];
export type Rejected = components["schemas"]["Rejected"];
export type Rejection = components["schemas"]["Rejection"];
export type RejectionBelowUse = components["schemas"]["RejectionBelowUse"];
export type RejectionBookingConflict = components["schemas"]["RejectionBookingConflict"];
export type RejectionDenied = components["schemas"]["RejectionDenied"];
export type RejectionExists = components["schemas"]["RejectionExists"];
export type RejectionHasChildren = components["schemas"]["RejectionHasChildren"];
export type RejectionHoldClosed = components["schemas"]["RejectionHoldClosed"];
export type RejectionHoldTooSmall = components["schemas"]["RejectionHoldTooSmall"];
export type RejectionInUse = components["schemas"]["RejectionInUse"];
export type RejectionLimitConflict = components["schemas"]["RejectionLimitConflict"];
export type RejectionLocked = components["schemas"]["RejectionLocked"];
export type RejectionLockedQuota = components["schemas"]["RejectionLockedQuota"];
export type RejectionMalformed = components["schemas"]["RejectionMalformed"];
export type RejectionOnLoan = components["schemas"]["RejectionOnLoan"];
export type RejectionPartFailed = components["schemas"]["RejectionPartFailed"];
export type RejectionPreconditionFailed = components["schemas"]["RejectionPreconditionFailed"];
export type RejectionRequestIdExpired = components["schemas"]["RejectionRequestIdExpired"];
export type RejectionRequestIdReused = components["schemas"]["RejectionRequestIdReused"];
export type RejectionScheduleConflict = components["schemas"]["RejectionScheduleConflict"];
export type RejectionSchemaConflict = components["schemas"]["RejectionSchemaConflict"];
export type RejectionSequenceFound = components["schemas"]["RejectionSequenceFound"];
export type RejectionSequenceMismatch = components["schemas"]["RejectionSequenceMismatch"];
export type RejectionTaken = components["schemas"]["RejectionTaken"];
export type RejectionTemplateVersionMismatch = components["schemas"]["RejectionTemplateVersionMismatch"];
export type RejectionTooSmall = components["schemas"]["RejectionTooSmall"];
export type RejectionTransferNotAllowed = components["schemas"]["RejectionTransferNotAllowed"];
export type RejectionTtlTooLong = components["schemas"]["RejectionTtlTooLong"];
export type RejectionUnbookable = components["schemas"]["RejectionUnbookable"];
export type RejectionUncountable = components["schemas"]["RejectionUncountable"];
export type RejectionUnknownHold = components["schemas"]["RejectionUnknownHold"];
export type RejectionUnknownQuotas = components["schemas"]["RejectionUnknownQuotas"];
export type RejectionUnknownResources = components["schemas"]["RejectionUnknownResources"];
export type RejectionUnknownSchedule = components["schemas"]["RejectionUnknownSchedule"];
export type RejectionUnknownScopes = components["schemas"]["RejectionUnknownScopes"];
export type RejectionUnknownTemplate = components["schemas"]["RejectionUnknownTemplate"];
export type RejectionVersionMismatch = components["schemas"]["RejectionVersionMismatch"];
export type ReleaseRequest = components["schemas"]["ReleaseRequest"];
export type ReleaseResponse = components["schemas"]["ReleaseResponse"];
export type Released = components["schemas"]["Released"];
export type RenewRequest = components["schemas"]["RenewRequest"];
export type RenewResponse = components["schemas"]["RenewResponse"];
export type Renewed = components["schemas"]["Renewed"];
export type Repayment = components["schemas"]["Repayment"];
export type ReportFindingRequest = components["schemas"]["ReportFindingRequest"];
export type ReportLeaseRequest = components["schemas"]["ReportLeaseRequest"];
export type ReportLeaseResponse = components["schemas"]["ReportLeaseResponse"];
export type ReportedCost = components["schemas"]["ReportedCost"];
export type Reservation = components["schemas"]["Reservation"];
export type ReserveRequest = components["schemas"]["ReserveRequest"];
export type ReserveResponse = components["schemas"]["ReserveResponse"];
export type Reserved = components["schemas"]["Reserved"];
export type ResetQuotaRequest = components["schemas"]["ResetQuotaRequest"];
export type ResizeRequest = components["schemas"]["ResizeRequest"];
export type ResizeResponse = components["schemas"]["ResizeResponse"];
export type Resized = components["schemas"]["Resized"];
export type Resource = components["schemas"]["Resource"];
export type ResourceDeleted = components["schemas"]["ResourceDeleted"];
export type ResourcePolicy = components["schemas"]["ResourcePolicy"];
export type ResourceRegistered = components["schemas"]["ResourceRegistered"];
export type ResourceTotal = components["schemas"]["ResourceTotal"];
export type ResourceUpdated = components["schemas"]["ResourceUpdated"];
export type Returned = components["schemas"]["Returned"];
export type RevokeApiKeyRequest = components["schemas"]["RevokeApiKeyRequest"];
export type RevokeRoleRequest = components["schemas"]["RevokeRoleRequest"];
export type RoleDefinition = components["schemas"]["RoleDefinition"];
export type RoleGrant = components["schemas"]["RoleGrant"];
export type RotateApiKeyRequest = components["schemas"]["RotateApiKeyRequest"];
export type RuleApplied = components["schemas"]["RuleApplied"];
export type RuleCandidate = components["schemas"]["RuleCandidate"];
export type RuleDeleted = components["schemas"]["RuleDeleted"];
export type RuleStatus = components["schemas"]["RuleStatus"];
export type ScanAdvanced = components["schemas"]["ScanAdvanced"];
export type ScheduleCancelled = components["schemas"]["ScheduleCancelled"];
export type ScheduleFailed = components["schemas"]["ScheduleFailed"];
export type Scheduled = components["schemas"]["Scheduled"];
export type Scope = components["schemas"]["Scope"];
export type ScopeChangeResponse = components["schemas"]["ScopeChangeResponse"];
export type ScopeCreated = components["schemas"]["ScopeCreated"];
export type ScopeDeleted = components["schemas"]["ScopeDeleted"];
export type ScopeMoved = components["schemas"]["ScopeMoved"];
export type ScopePermissions = components["schemas"]["ScopePermissions"];
export type ScopeUpdated = components["schemas"]["ScopeUpdated"];
export type SetPriceRequest = components["schemas"]["SetPriceRequest"];
export type SetPriceResponse = components["schemas"]["SetPriceResponse"];
export type SetQuotaRequest = components["schemas"]["SetQuotaRequest"];
export type Share = components["schemas"]["Share"];
export type SignIn = components["schemas"]["SignIn"];
export type SilenceAlertRequest = components["schemas"]["SilenceAlertRequest"];
export type Snapshot = components["schemas"]["Snapshot"];
export type SnapshotEnd = components["schemas"]["SnapshotEnd"];
export type StandingDenial = components["schemas"]["StandingDenial"];
export type StandingHold = components["schemas"]["StandingHold"];
export type StandingSpend = components["schemas"]["StandingSpend"];
export type StartCostRequest = components["schemas"]["StartCostRequest"];
export type StatePart = components["schemas"]["StatePart"];
export type Statement = components["schemas"]["Statement"];
export type StatementLine = components["schemas"]["StatementLine"];
export type StatusResponse = components["schemas"]["StatusResponse"];
export type SuggestedIncrease = components["schemas"]["SuggestedIncrease"];
export type TakeSnapshotResponse = components["schemas"]["TakeSnapshotResponse"];
export type Template = components["schemas"]["Template"];
export type TemplateApplied = components["schemas"]["TemplateApplied"];
export type TemplateChangeResponse = components["schemas"]["TemplateChangeResponse"];
export type TemplatePolicy = components["schemas"]["TemplatePolicy"];
export type TemplatePut = components["schemas"]["TemplatePut"];
export type TestAlertRequest = components["schemas"]["TestAlertRequest"];
export type TimeRefused = components["schemas"]["TimeRefused"];
export type TokenBucket = components["schemas"]["TokenBucket"];
export type Touched = components["schemas"]["Touched"];
export type TransferQuotaRequest = components["schemas"]["TransferQuotaRequest"];
export type TransferReturned = components["schemas"]["TransferReturned"];
export type TransferSide = components["schemas"]["TransferSide"];
export type TreeEntry = components["schemas"]["TreeEntry"];
export type TreeRules = components["schemas"]["TreeRules"];
export type Unchanged = components["schemas"]["Unchanged"];
export type UnlockQuotaRequest = components["schemas"]["UnlockQuotaRequest"];
export type UnusedRequestIds = components["schemas"]["UnusedRequestIds"];
export type UpdateClusterSettingsRequest = components["schemas"]["UpdateClusterSettingsRequest"];
export type UpdateHoldRequest = components["schemas"]["UpdateHoldRequest"];
export type UpdateResourceRequest = components["schemas"]["UpdateResourceRequest"];
export type UpdateScopeRequest = components["schemas"]["UpdateScopeRequest"];
export type UpgradeChange = components["schemas"]["UpgradeChange"];
export type UpgradeClusterRequest = components["schemas"]["UpgradeClusterRequest"];
export type UpgradeClusterResponse = components["schemas"]["UpgradeClusterResponse"];
export type Usage = components["schemas"]["Usage"];
export type UsageAnomaly = components["schemas"]["UsageAnomaly"];
export type UsageBucket = components["schemas"]["UsageBucket"];
export type UsageCounts = components["schemas"]["UsageCounts"];
export type UsageHistory = components["schemas"]["UsageHistory"];
export type UsagePoint = components["schemas"]["UsagePoint"];
export type UsageSum = components["schemas"]["UsageSum"];
export type UsageTrend = components["schemas"]["UsageTrend"];
export type VoidCreditRequest = components["schemas"]["VoidCreditRequest"];
export type Waiter = components["schemas"]["Waiter"];
export type WatchResponse = components["schemas"]["WatchResponse"];
export type WatchedEvents = components["schemas"]["WatchedEvents"];
export type WhatIfCaveat = components["schemas"]["WhatIfCaveat"];
export type WhatIfDifference = components["schemas"]["WhatIfDifference"];
export type Window = components["schemas"]["Window"];
export type WindowId = components["schemas"]["WindowId"];
export type WithdrawIncreaseRequest = components["schemas"]["WithdrawIncreaseRequest"];
export type $defs = Record<string, never>;
export type operations = Record<string, never>;
