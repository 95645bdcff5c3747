import type { LimitOverride, LimitWithCounts } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { once } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatNumber } from '../../lib/format.ts'
import { useGet } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'
import { Card } from '../../ui/layout.tsx'
import { EmptyList, Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { revealSpaces, Time } from '../../ui/values.tsx'

interface OverridesProps {
  readonly domain: string
  readonly limit: LimitWithCounts
}

/** Formats the size of a rate limit, such as `100 per 1m`. */
export function formatAllowance({ limit, window }: Pick<LimitWithCounts, 'limit' | 'window'>): string {
  return `${formatNumber(limit)} ${window === undefined ? 'at a time' : `per ${window}`}`
}

/** The keys of a rate limit that have their own limit. */
export function Overrides({ domain, limit }: OverridesProps) {
  const { filter: prefix, ...page } = listParameters()
  const query = useGet('/v1/limits/{name}/overrides', {
    path: { name: limit.name },
    query: { domain, prefix, ...page },
  })
  return (
    <Card
      title="Overrides"
      description="Keys with a higher or lower limit"
      actions={<Filter label="Filter by key prefix" />}
    >
      <PagedTable
        label="Overrides"
        query={query}
        rows={({ overrides }) => overrides}
        rowKey={({ key }) => key}
        empty={<EmptyList title="Every key has the same limit" />}
        columns={[
          { header: 'Key', kind: 'fill', cell: ({ key }) => revealSpaces(key) },
          { header: 'Limit', kind: 'number', cell: (own) => formatAllowance({ ...limit, limit: own.limit }) },
          { header: 'Burst', kind: 'number', cell: ({ burst }) => burst && formatNumber(burst) },
          { header: 'Expires', cell: ({ expires_at_ms: ms }) => (ms ? <Time value={ms} /> : 'Never') },
        ]}
        rowActions={(override) => (
          <>
            <SaveOverride label="Change" domain={domain} limit={limit} current={override} />
            <DeleteOverride domain={domain} limit={limit} limitKey={override.key} />
          </>
        )}
      />
    </Card>
  )
}

/** The button that adds an override, or changes `current`. Without `limitKey`, it asks for the key. */
export function SaveOverride({
  label,
  domain,
  limit: { name, limit, window, algorithm = 'token_bucket', envoy },
  current,
  limitKey = current?.key,
}: OverridesProps & {
  readonly label: string
  readonly current?: LimitOverride
  readonly limitKey?: string
}) {
  const hasBurst = ['token_bucket', 'leaky_bucket', 'gcra'].includes(algorithm)
  const remainingMs = current?.expires_at_ms && current.expires_at_ms - Date.now()
  return (
    <Action
      label={label}
      submitLabel="Save"
      title={limitKey ? `Override the limit of ${limitKey}` : label}
      description="What the key has used still counts."
      permission={['alter', 'limit', domain]}
      disabledReason={envoy && 'Change an imported limit in its configuration file.'}
      initial={{
        key: limitKey ?? '',
        limit: String(current?.limit ?? limit),
        burst: String((hasBurst && current?.burst) || ''),
        expires_in: remainingMs ? `${Math.max(1, Math.ceil(remainingMs / 60_000))}m` : '',
      }}
      fields={({ bind }) => (
        <>
          {limitKey === undefined && <TextField label="Key" required {...bind('key')} />}
          <div class="field-row">
            <TextField
              label={window ? `Requests per ${window}` : 'Requests at a time'}
              type="number"
              required
              {...bind('limit')}
            />
            {hasBurst && (
              <TextField label="Burst" type="number" placeholder="In proportion" {...bind('burst')} />
            )}
            <TextField
              label="Expires in"
              placeholder="Never"
              hint="Such as 1h or 7d"
              {...bind('expires_in')}
            />
          </div>
        </>
      )}
      command={({ key, expires_in, ...size }) =>
        cliCommand('limit override set', [name, key], { domain, ...size, 'expires-in': expires_in })
      }
      submit={async ({ key, limit, burst, expires_in }, header) => {
        await once(header, async () => {
          const params = { path: { name }, query: { domain, prefix: key, limit: 1 } }
          const { overrides } = (await api.GET('/v1/limits/{name}/overrides', { params })).data
          const stored = overrides.find((each) => each.key === key)
          if (stored && !current) throw new Error('This key already has an override. Change it in the list.')
          requireUnchanged(stored, current)
        })
        return api.PUT('/v1/limits/{name}/overrides/{key}', {
          params: { path: { name, key }, query: { domain }, header },
          body: {
            limit: Number(limit),
            ...(burst && { burst: Number(burst) }),
            ...(expires_in && { expires_in }),
          },
        })
      }}
      success="Override saved"
    />
  )
}

function DeleteOverride({ domain, limit, limitKey: key }: OverridesProps & { readonly limitKey: string }) {
  const { name } = limit
  return (
    <Action
      label="Remove"
      title={`Remove the override of ${key}`}
      variant="danger"
      description={`This key returns to ${formatAllowance(limit)}.`}
      permission={['alter', 'limit', domain]}
      command={() => cliCommand('limit override delete', [name, key], { domain })}
      submit={(_, header) =>
        api.DELETE('/v1/limits/{name}/overrides/{key}', {
          params: { path: { name, key }, query: { domain }, header },
        })
      }
      success="Override removed"
    />
  )
}
