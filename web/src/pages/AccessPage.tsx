import { apiKeys, grants, roles } from "../api/reads";
import type { ApiKey, RoleGrant } from "../api/types";
import { hasAuth, may } from "../auth/rights";
import {
  DeleteRoleDialog,
  GrantDialog,
  NewKeyDialog,
  RevokeGrantDialog,
  RevokeKeyDialog,
  RoleDialog,
  RotateKeyDialog,
} from "../changes/AccessDialogs";
import { DialogButton } from "../components/Dialog";
import { filteredScope, SubtreePicker } from "../components/Fields";
import { Card, PageHeader, Table } from "../components/Layout";
import { List, Loaded, Notice } from "../components/States";
import { Ago, In } from "../components/Time";
import { useList } from "../hooks/useList";
import { useQuery } from "../hooks/useQuery";
import { sortOf } from "../lib/sort";

export function AccessPage() {
  return (
    <>
      <PageHeader title="Access" subtitle="A grant gives a principal a role on a scope and everything below it.">
        <SubtreePicker permission="grants" />
        {hasAuth() && (
          <DialogButton primary dialog={<NewKeyDialog />}>
            New API key
          </DialogButton>
        )}
      </PageHeader>
      {hasAuth() ? (
        <>
          <Keys />
          <Grants />
          <Roles />
        </>
      ) : (
        <Notice tone="warning">
          <strong>Authentication is off:</strong> anyone who reaches this cluster may change it. To turn it on
          permanently, run <code>quorate auth init</code>, and sign in with the token that it prints.
        </Notice>
      )}
    </>
  );
}

function Keys() {
  const sort = sortOf<ApiKey>({
    Name: ({ name }) => name,
    "Token made": ({ created_at }) => Date.parse(created_at ?? ""),
    Expires: ({ expires_at }) => Date.parse(expires_at ?? ""),
  });
  const list = useList("keys", apiKeys, 25, { sort });
  return (
    <Card title="API keys">
      <List query={list} empty="There is no key here.">
        {(items) => (
          <Table class="stacked" sort={sort} columns={["Name", "Grants", "Token made", "Expires", ""]}>
            {items.map(({ name, grants, created_at, expires_at, previous_expires_at }) => (
              <tr key={name}>
                <th scope="row">{name}</th>
                <td class="wide">{grants.map(({ role, scope }) => `${role} at ${scope}`).join(", ") || "none"}</td>
                <td class="muted">
                  <Ago time={created_at} />
                  {previous_expires_at && (
                    <div>
                      the previous one ends <In time={previous_expires_at} />
                    </div>
                  )}
                </td>
                <td class="muted">{expires_at ? <In time={expires_at} /> : "never"}</td>
                <td>
                  <div class="actions">
                    <DialogButton dialog={<RotateKeyDialog name={name} />}>Rotate</DialogButton>
                    <DialogButton dialog={<RevokeKeyDialog name={name} />}>Revoke</DialogButton>
                  </div>
                </td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}

function Grants() {
  const scope = filteredScope("grants");
  const sort = sortOf<RoleGrant>(
    {
      Principal: ({ principal }) => principal,
      Role: ({ role }) => role,
      Scope: ({ scope }) => scope,
    },
    "sort_grants",
  );
  const list = useList(scope, grants(scope), 25, { sort });
  return (
    <Card title="Grants" aside={<DialogButton dialog={<GrantDialog />}>New grant</DialogButton>}>
      <List query={list} empty="There is no grant here.">
        {(items) => (
          <Table class="stacked" sort={sort} columns={["Principal", "Role", "Scope", ""]}>
            {items.map((grant) => (
              <tr key={`${grant.principal} ${grant.role} ${grant.scope}`}>
                <th scope="row">{grant.principal}</th>
                <td>{grant.role}</td>
                <td class="wide">{grant.scope}</td>
                <td>
                  <DialogButton dialog={<RevokeGrantDialog grant={grant} />}>Revoke</DialogButton>
                </td>
              </tr>
            ))}
          </Table>
        )}
      </List>
    </Card>
  );
}

function Roles() {
  const query = useQuery("roles", roles);
  const mayEdit = may("grants", "");
  return (
    <Card title="Roles" aside={mayEdit && <DialogButton dialog={<RoleDialog />}>New role</DialogButton>}>
      <Loaded query={query}>
        {(items) => (
          <Table class="stacked" columns={["Name", "Permissions", ""]}>
            {items.map((role) => (
              <tr key={role.name}>
                <th scope="row">{role.name}</th>
                <td class="wide muted">{role.permissions.join(", ")}</td>
                <td>
                  {mayEdit && !role.shipped && (
                    <div class="actions">
                      <DialogButton dialog={<RoleDialog role={role} />}>Edit</DialogButton>
                      <DialogButton dialog={<DeleteRoleDialog name={role.name} />}>Delete</DialogButton>
                    </div>
                  )}
                </td>
              </tr>
            ))}
          </Table>
        )}
      </Loaded>
    </Card>
  );
}
