import { Database } from 'lucide'
import type { RedisDatabase, RedisKey, RedisKeySummary } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { shellQuote } from '../../lib/cli-command.ts'
import { formatBytes, formatCount, formatDuration, formatNumber, ifKnown } from '../../lib/format.ts'
import { type Permission, useAllowed } from '../../lib/permissions.ts'
import { bindParameter, href, navigate, parameter } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useFilledPage, useGet } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { SelectField } from '../../ui/fields.tsx'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Empty, Loaded } from '../../ui/status.tsx'
import { EmptyList, Filter, listParameters, PagedTable, Table } from '../../ui/table.tsx'
import { Code, revealSpaces } from '../../ui/values.tsx'

const TYPE_LABELS = { string: 'String', hash: 'Hash', list: 'List', set: 'Set', zset: 'Sorted set' }
const NAME_HEADERS = { hash: 'Field', list: 'Index', zset: 'Member' }
const VALUE_HEADERS = { hash: 'Value', list: 'Value', set: 'Member', zset: 'Score' }
const DATABASE_COUNT = 16
const NEARLY_FULL_RATIO = 0.9
const EMPTY_KEY_LABEL = '(empty key)'
/** How the API writes a byte that is not text. */
const ESCAPE = /\\x[0-9a-fA-F]{2}/

/** Keys are not in the global search, because each search would scan the keyspace. */
export const KEYSPACE_SECTION: Section = {
  path: 'keyspace',
  label: 'Redis keys',
  icon: Database,
  features: ['keyspace'],
  pagePermission: () => keyPermission('read', parameter('name')),
  View: ({ segments: [page] }) => (page ? <KeyPage name={parameter('name')} /> : <KeyList />),
}

function KeyList() {
  const { filter: prefix, ...page } = listParameters()
  const query = useFilledPage({ prefix, database: selectedDatabase(), ...page }, 'keys', (query, signal) =>
    api.GET('/v1/keyspace/keys', { params: { query }, signal }),
  )
  const seesTotals = useAllowed(['describe', 'cluster'])
  return (
    <Page
      title="Redis keys"
      description="The keys that Redis clients have stored, such as rate limits and locks."
    >
      {seesTotals && <Totals />}
      <div class="toolbar">
        <Filter label="Filter by key prefix" />
        {seesTotals ? <CountedDatabaseField /> : <DatabaseField />}
      </div>
      <PagedTable
        label="Keys"
        query={query}
        rows={({ keys }) => keys.toSorted((a, b) => (a.name < b.name ? -1 : 1))}
        rowKey={({ name }) => name}
        empty={
          page.cursor ? (
            <Empty title="No more keys" />
          ) : (
            <EmptyList title={`No keys yet in database ${selectedDatabase()}`}>
              <p>
                Set <code>resp.listener</code> on the broker, and connect a Redis client to that address.
              </p>
            </EmptyList>
          )
        }
        columns={[
          {
            header: 'Key',
            kind: 'fill',
            cell: ({ name }) => <a href={keyHref(name)}>{revealSpaces(name) || EMPTY_KEY_LABEL}</a>,
          },
          { header: 'Type', cell: ({ type }) => TYPE_LABELS[type] },
          { header: 'Expires in', kind: 'number', cell: formatExpiry },
        ]}
      />
    </Page>
  )
}

function CountedDatabaseField() {
  return <DatabaseField sizes={useGet('/v1/keyspace', {}).data?.databases} />
}

function DatabaseField({ sizes }: { readonly sizes?: readonly RedisDatabase[] | undefined }) {
  const labels: Record<string, string> = {}
  for (let database = 0; database < DATABASE_COUNT; database++) labels[database] = `${database}`
  for (const { database, keys } of sizes ?? []) labels[database] = `${database} (${formatCount(keys, 'key')})`
  return <SelectField<string> label="Database" options={labels} {...bindParameter('database', '0')} />
}

function Totals() {
  const query = useGet('/v1/keyspace', {})
  return (
    <Loaded query={query}>
      {(size) => (
        <Stats>
          <Stat label="Keys in all databases" value={formatNumber(size.keys)} />
          <Stat label="Keys with a TTL" value={formatNumber(size.expiring_keys)} />
          <Stat
            label="Memory"
            value={formatBytes(size.memory_bytes)}
            {...(size.memory_bytes > NEARLY_FULL_RATIO * (size.memory_limit_bytes ?? Infinity) && {
              tone: 'warning',
              note: 'At the limit, new keys are rejected',
            })}
          />
          <Stat label="Memory limit" value={ifKnown(size.memory_limit_bytes, formatBytes)} />
        </Stats>
      )}
    </Loaded>
  )
}

function KeyPage({ name }: { readonly name: string }) {
  const params = { query: { name, database: selectedDatabase() } }
  const list = { database: parameter('database') }
  const query = useGet('/v1/keyspace/key', params)
  return (
    <Page
      title={revealSpaces(name) || EMPTY_KEY_LABEL}
      parents={[['Redis keys', href(['keyspace'], list)]]}
      actions={
        <Action
          label="Delete key"
          variant="danger"
          description="You cannot undo this. If the key is a lock, another client can acquire it while its holder is still running."
          permission={keyPermission('write', name)}
          command={() => deleteCommand(name)}
          submit={(_, header) => api.DELETE('/v1/keyspace/key', { params: { ...params, header } })}
          success="Key deleted"
          onDone={() => navigate(['keyspace'], list)}
        />
      }
    >
      <Loaded query={query}>
        {(key) => (
          <>
            <Stats>
              <Stat label="Database" value={String(selectedDatabase())} />
              <Stat label="Type" value={TYPE_LABELS[key.type]} />
              <Stat
                label="Size"
                value={key.type === 'string' ? formatBytes(key.size) : formatCount(key.size, 'element')}
              />
              <Stat label="Expires in" value={formatExpiry(key)} />
            </Stats>
            {key.truncated && (
              <p class="muted">This preview is shortened. Use a Redis client to read the whole value.</p>
            )}
            <Card title="Value">
              <Value {...key} />
            </Card>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Value({ type, elements }: RedisKey) {
  if (type === 'string') return <Code label="value" text={elements[0]!.value} isJson />
  return (
    <Table
      label="Elements"
      rows={[...elements.entries()]}
      rowKey={([index]) => index}
      columns={[
        type !== 'set' && {
          header: NAME_HEADERS[type],
          kind: 'wrap',
          cell: ([index, { name }]) => (name === undefined ? index : revealSpaces(name)),
        },
        {
          header: VALUE_HEADERS[type],
          kind: 'wrap',
          cell: ([, { value }]) => (type === 'hash' ? value : revealSpaces(value)),
        },
      ]}
    />
  )
}

function selectedDatabase(): number {
  return Number(parameter('database', '0'))
}

function keyHref(name: string): string {
  return href(['keyspace', 'key'], { name, database: parameter('database') })
}

/** An empty, escaped or very long key is not a valid ACL name, so only the request itself can check it. */
function keyPermission(operation: string, name: string): Permission {
  return /^[^\\]{1,200}$/.test(name) ? [operation, 'key', name] : [operation, 'key']
}

function formatExpiry({ expires_in_ms }: RedisKeySummary): string {
  return ifKnown(expires_in_ms, formatDuration) ?? 'Never'
}

function deleteCommand(name: string): string {
  const cli = selectedDatabase() === 0 ? 'redis-cli' : `redis-cli -n ${selectedDatabase()}`
  if (!ESCAPE.test(name)) return `${cli} DEL ${shellQuote(name)}`
  const quoted = name.replace(/"|\\(?!x[0-9a-fA-F]{2})/g, '\\$&')
  return `${cli} --quoted-input DEL ${shellQuote(`"${quoted}"`)}`
}
