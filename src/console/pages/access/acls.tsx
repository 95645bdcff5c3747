import type { AccessRule } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { formatCount } from '../../lib/format.ts'
import { bindParameter, href, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { SelectField, TextField } from '../../ui/fields.tsx'
import { Card } from '../../ui/layout.tsx'
import { Badge, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { listParameters, Pager, Table } from '../../ui/table.tsx'
import { GrantAccess } from './grant-access.tsx'
import {
  describePattern,
  describeRule,
  MANAGE_ACCESS,
  RESOURCE_TYPES,
  removeCommand,
  toPrincipal,
} from './rules.ts'
import { SecuritySetup, WithAcls } from './setup.tsx'

/**
 * Polling options for ACL lists. The interval is longer than for other requests, because listing scans all
 * ACLs.
 */
export const ACL_POLLING = { refreshMs: 15_000, debounceMs: 100 }

function Principal({ principal }: { readonly principal: string }) {
  if (principal === 'User:*') return <>All users</>
  const [, kind, name] = /^(User|Role):(.+)$/s.exec(principal) ?? []
  if (name === undefined) return <>{principal}</>
  return <a href={href(kind === 'User' ? ['access', name] : ['access', 'roles', name])}>{principal}</a>
}

function RemoveRules({ rules }: { readonly rules: readonly AccessRule[] }) {
  return (
    <Action
      label="Remove"
      title={`Remove ${formatCount(rules.length, 'ACL')}`}
      variant="danger"
      description={rules.map(describeRule).map((text) => <p key={text}>{text}</p>)}
      fields={() =>
        rules.some(({ principal }) => principal === 'User:*' || principal.startsWith('Role:')) && (
          <Notice tone="warning">
            An ACL of a role or of all users is shared. Removing it affects each of those users.
          </Notice>
        )
      }
      permission={MANAGE_ACCESS}
      confirmText="remove"
      command={() => rules.map(removeCommand).join('\n')}
      submit={(_, _header, sendEach) =>
        sendEach(rules, (query) => api.DELETE('/v1/access/rules', { params: { query } }), describeRule)
      }
      success={`${formatCount(rules.length, 'ACL')} removed`}
    />
  )
}

/** A table of ACLs, with buttons that remove them. */
export function AclTable({ rules }: { readonly rules: readonly AccessRule[] }) {
  return (
    <Table
      label="ACLs"
      rows={rules}
      rowKey={describeRule}
      bulkActions={(selected) => <RemoveRules rules={selected} />}
      empty={
        <Empty title="No matching ACLs">
          <p>By default, only super users have access without an ACL. Use Grant access to add one.</p>
        </Empty>
      }
      columns={[
        { header: 'Principal', cell: ({ principal }) => <Principal principal={principal} /> },
        {
          header: 'Effect',
          cell: ({ permission }) => (
            <Badge tone={permission === 'allow' ? 'good' : 'bad'}>{permission}</Badge>
          ),
        },
        { header: 'Operation', cell: ({ operation }) => operation },
        {
          header: 'Resource',
          kind: 'wrap',
          cell: (rule) =>
            rule.type === 'topic' && rule.pattern === 'literal' && rule.name !== '*' ? (
              <>
                topic <a href={href(['topics', rule.name], { tab: 'access' })}>{rule.name}</a>
              </>
            ) : (
              describePattern(rule)
            ),
        },
        { header: 'Client address', cell: ({ host }) => (host === '*' ? 'any' : host) },
      ]}
      rowActions={(rule) => <RemoveRules rules={[rule]} />}
    />
  )
}

/** The ACLs that match a filter, in pages. A name also matches prefix and wildcard ACLs. */
export function AclList(filter: Partial<Pick<AccessRule, 'principal' | 'type' | 'name'>>) {
  const { cursor, limit } = listParameters()
  const query = { ...filter, pattern: filter.name ? 'match' : 'any', cursor, limit } as const
  const page = useGet('/v1/access/rules', { query }, ACL_POLLING)
  return (
    <>
      <Loaded query={page}>{({ rules }) => <AclTable rules={rules} />}</Loaded>
      <Pager next={page.data?.next} />
    </>
  )
}

/** All ACLs, with filters. */
export function Acls() {
  const principal = parameter('principal')
  const name = parameter('name')
  const type = RESOURCE_TYPES.find((each) => each === parameter('type'))
  return (
    <>
      <div class="toolbar">
        <TextField label="Principal" placeholder="alice or Role:reader" {...bindParameter('principal')} />
        <SelectField
          label="Resource type"
          options={['any', ...RESOURCE_TYPES]}
          {...bindParameter('type', 'any')}
        />
        <TextField label="Applies to" placeholder="Full resource name" {...bindParameter('name')} />
      </div>
      <AclList
        {...(principal && { principal: toPrincipal(principal) })}
        {...(type && { type })}
        {...(name && { name })}
      />
    </>
  )
}

/** The Access tab of a topic. */
export function TopicAccess({ topic }: { readonly topic: string }) {
  return (
    <>
      <SecuritySetup />
      <WithAcls>
        <Card
          title="Who has access"
          description="The ACLs that match this topic by name, prefix or wildcard."
          actions={<GrantAccess topic={topic} />}
        >
          <AclList type="topic" name={topic} />
        </Card>
      </WithAcls>
    </>
  )
}
