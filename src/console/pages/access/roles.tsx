import type { RoleMember } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf } from '../../lib/format.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href, navigate } from '../../lib/router.ts'
import { identity } from '../../lib/session.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'
import { Card, Page } from '../../ui/layout.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Table } from '../../ui/table.tsx'
import { NameField } from './access-fields.tsx'
import { ACL_POLLING, AclList } from './acls.tsx'
import { GrantAccess } from './grant-access.tsx'
import { MANAGE_ACCESS, VIEW_ACCESS } from './rules.ts'
import { WithAcls } from './setup.tsx'

/** Links to the pages of roles. */
export function RoleLinks({ roles }: { readonly roles: readonly string[] }) {
  return (
    <div class="row">
      {roles.map((role) => (
        <a key={role} href={href(['access', 'roles', role])}>
          {role}
        </a>
      ))}
    </div>
  )
}

/** The list of roles. */
export function Roles() {
  const { filter: prefix, ...page } = listParameters()
  const query = useGet('/v1/access/roles', { query: { prefix, ...page } }, ACL_POLLING)
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter by name prefix" />
        <Action
          label="Create role"
          permission={MANAGE_ACCESS}
          initial={{ role: '' }}
          fields={({ bind }) => <TextField label="Name" required {...bind('role')} />}
          command={({ role }) => cliCommand('role create', [role])}
          submit={(path) => api.PUT('/v1/access/roles/{role}', { params: { path } })}
          success="Role created"
          onDone={({ role }) => navigate(['access', 'roles', role])}
        />
      </div>
      <PagedTable
        label="Roles"
        query={query}
        rows={({ roles }) => roles}
        rowKey={({ name }) => name}
        empty={
          <EmptyList title="No roles">
            <p>A role shares ACLs between users. Create one, grant it access, and add members.</p>
          </EmptyList>
        }
        columns={[
          { header: 'Name', cell: ({ name }) => <RoleLinks roles={[name]} /> },
          { header: 'Members', kind: 'fill', cell: ({ members }) => members.join(', ') || null },
        ]}
      />
    </>
  )
}

/** The page of one role. */
export function RolePage({ role }: { readonly role: string }) {
  const isReadable = useAllowed(VIEW_ACCESS) && identity.value.authorization
  const query = useGet(
    '/v1/access/roles',
    isReadable ? { query: { prefix: role, limit: 1 } } : null,
    ACL_POLLING,
  )
  const members = query.data?.roles.find(({ name }) => name === role)?.members
  return (
    <Page
      title={role}
      parents={[['Roles', href(['access'], { tab: 'roles' })]]}
      actions={
        members && (
          <>
            <GrantAccess kind="Role" name={role} />
            <Action
              label="Delete role"
              variant="danger"
              description="Also deletes the ACLs of the role, with immediate effect on its members."
              permission={MANAGE_ACCESS}
              confirmText={confirmationOf([role], 'role')}
              command={() => cliCommand('role delete', [role])}
              submit={() => api.DELETE('/v1/access/roles/{role}', { params: { path: { role } } })}
              success="Role deleted"
              onDone={() => navigate(['access'], { tab: 'roles' })}
            />
          </>
        )
      }
    >
      <WithAcls>
        <Card title="ACLs" description="They apply to every member.">
          <AclList principal={`Role:${role}`} />
        </Card>
        <Loaded query={query}>
          {() =>
            members ? (
              <Memberships of={{ role }} names={members} />
            ) : (
              <Empty title="This role does not exist" />
            )
          }
        </Loaded>
      </WithAcls>
    </Page>
  )
}

interface MembershipsProps {
  readonly of: { readonly role: string } | { readonly user: string }
  readonly names: readonly string[]
}

/** The members of a role, or the roles of a user, with buttons to change them. */
export function Memberships({ of, names }: MembershipsProps) {
  const isRole = 'role' in of
  const title = isRole ? 'Members' : 'Roles'
  const pairWith = (name: string) => ({ role: name, user: name, ...of })
  return (
    <Card
      title={title}
      actions={
        <Action
          label={isRole ? 'Add member' : 'Add role'}
          permission={MANAGE_ACCESS}
          initial={pairWith('')}
          fields={({ bind }) => (
            <NameField kind={isRole ? 'User' : 'Role'} required {...bind(isRole ? 'user' : 'role')} />
          )}
          command={({ role, user }) => cliCommand('role grant', [role, user])}
          submit={(path) => api.PUT('/v1/access/roles/{role}/members/{user}', { params: { path } })}
          success="Role granted"
        />
      }
    >
      <Table
        label={title}
        rows={names}
        rowKey={(name) => name}
        columns={[
          {
            header: 'Name',
            kind: 'fill',
            cell: (name) =>
              isRole ? <a href={href(['access', name])}>{name}</a> : <RoleLinks roles={[name]} />,
          },
        ]}
        rowActions={(name) => <RevokeRole {...pairWith(name)} />}
      />
    </Card>
  )
}

function RevokeRole({ role, user }: RoleMember) {
  return (
    <Action
      label="Revoke role"
      variant="danger"
      description={`The ACLs of ${role} will no longer apply to ${user}.`}
      permission={MANAGE_ACCESS}
      command={() => cliCommand('role revoke', [role, user])}
      submit={() =>
        api.DELETE('/v1/access/roles/{role}/members/{user}', { params: { path: { role, user } } })
      }
      success="Role revoked"
    />
  )
}
