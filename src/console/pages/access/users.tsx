import type { User } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { identity } from '../../lib/session.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { Card, Page } from '../../ui/layout.tsx'
import { Badge, Loaded, Notice } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { ACL_POLLING, AclTable } from './acls.tsx'
import { ApiKeyList, CreateApiKey } from './api-keys.tsx'
import { GrantAccess } from './grant-access.tsx'
import { Memberships, RoleLinks } from './roles.tsx'
import { VIEW_ACCESS } from './rules.ts'
import { SecuritySetup, WithAcls } from './setup.tsx'
import { ChangePassword, CreateUser, DeleteUsers } from './user-actions.tsx'

const RULES_PER_PRINCIPAL_MAX = 500

/** The list of users that have a password. */
export function Users() {
  const { filter: search, ...page } = listParameters()
  const query = useGet('/v1/users', { query: { search, ...page } })
  return (
    <>
      <div class="toolbar">
        <Filter label="Filter by name" />
        <CreateUser />
      </div>
      <PagedTable
        label="Users"
        query={query}
        rows={({ users }) => users}
        rowKey={({ name }) => name}
        bulkActions={(selected) => <DeleteUsers names={selected.map(({ name }) => name)} />}
        empty={
          <EmptyList title="No users">
            <p>Create a user for each application. Clients with a JWT or a certificate need no entry here.</p>
          </EmptyList>
        }
        columns={[
          {
            header: 'Name',
            cell: ({ name }) => (
              <>
                <a href={href(['access', name])}>{name}</a>{' '}
                {name === identity.value.user && <Badge>you</Badge>}
              </>
            ),
          },
          { header: 'Roles', kind: 'wrap', cell: ({ roles }) => roles[0] && <RoleLinks roles={roles} /> },
          { header: 'Mechanisms', cell: ({ mechanisms }) => mechanisms.join(', ') },
        ]}
      />
    </>
  )
}

/** The page of one user, who need not have a password. */
export function UserPage({ user }: { readonly user: string }) {
  const query = useGet('/v1/users/{user}', useAllowed(VIEW_ACCESS) ? { path: { user } } : null)
  const hasPassword = query.data?.mechanisms.length !== 0
  return (
    <Page
      title={user}
      parents={[['Users', href(['access'])]]}
      description={
        !hasPassword &&
        'This user has no password. Its ACLs and roles apply to any client that authenticates with this name.'
      }
      actions={
        query.data && (
          <>
            <GrantAccess name={user} />
            <a class="button" href={href(['access'], { tab: 'audit-log', user })}>
              Audit log
            </a>
            {hasPassword ? (
              <>
                <ChangePassword user={user} />
                <DeleteUsers names={[user]} />
              </>
            ) : (
              <CreateUser name={user} />
            )}
          </>
        )
      }
    >
      <SecuritySetup />
      <WithAcls>
        <Loaded query={query}>
          {(data) => (
            <>
              <EffectiveAcls {...data} />
              <Memberships of={{ user }} names={data.roles} />
            </>
          )}
        </Loaded>
      </WithAcls>
      {(query.data || user === identity.value.user) && (
        <Card title="API keys" actions={<CreateApiKey owner={user} />}>
          <ApiKeyList owner={user} />
        </Card>
      )}
    </Page>
  )
}

function EffectiveAcls({ name: user, roles }: User) {
  const principals = [...new Set([`User:${user}`, ...roles.map((role) => `Role:${role}`), 'User:*'])]
  const query = useQuery(
    principals,
    async (signal) => {
      const pages = await Promise.all(
        principals.map((principal) =>
          api.GET('/v1/access/rules', {
            params: { query: { principal, limit: RULES_PER_PRINCIPAL_MAX } },
            signal,
          }),
        ),
      )
      return { data: pages.map(({ data }) => data) }
    },
    ACL_POLLING,
  )
  const check = useQuery(
    [user],
    (signal) =>
      api.POST('/v1/access/checks', {
        body: { user, checks: [{ operation: 'alter', type: 'cluster' }] },
        signal,
      }),
    { refreshMs: null },
  )
  if (check.data?.results[0]?.reason === 'super-user')
    return (
      <Notice title="Super user">
        This user is in super.users and may do everything, regardless of ACLs.
      </Notice>
    )
  return (
    <Card
      title="Effective ACLs"
      description="The ACLs of this user, of its roles, and of all users. Deny overrides allow."
      actions={
        <a class="button" href={href(['access'], { tab: 'permission-check', user })}>
          Check a permission
        </a>
      }
    >
      <Loaded query={query}>
        {(pages) => (
          <>
            {principals
              .filter((_, index) => pages[index]!.next)
              .map((principal) => (
                <Notice
                  key={principal}
                  actions={<a href={href(['access'], { tab: 'acls', principal })}>Show all</a>}
                >
                  Only the first {RULES_PER_PRINCIPAL_MAX} ACLs of {principal} are listed.
                </Notice>
              ))}
            <AclTable rules={pages.flatMap(({ rules }) => rules)} />
          </>
        )}
      </Loaded>
    </Card>
  )
}
