import type { BatchCheckResponse, BatchCheckResult } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatDuration } from '../../lib/format.ts'
import { navigate } from '../../lib/router.ts'
import { Action } from '../../ui/action.tsx'
import { TextField } from '../../ui/fields.tsx'
import { Badge } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'

const TEST_CHECKS_MAX = 1_000

export interface LimitRef {
  readonly domain: string
  readonly name: string
}

/**
 * The button that tests a rate limit with a burst of checks. By default it sends slightly more than `limit`
 * allows.
 */
export function TestLimit({ name, domain, limit }: LimitRef & { readonly limit: number }) {
  return (
    <Action
      label="Send test checks"
      variant="primary"
      permission={['write', 'limit', domain]}
      description="These are real checks, so they use up the allowance of the key."
      initial={{ key: 'test-user', count: String(Math.min(limit + 2, TEST_CHECKS_MAX)) }}
      fields={({ bind }) => (
        <div class="field-row">
          <TextField label="Key" {...bind('key')} />
          <TextField label="Number of checks" type="number" required {...bind('count')} />
        </div>
      )}
      command={({ key, count }) =>
        `for i in $(seq ${Number(count)}); do ${cliCommand('limit check', [`${name}=${key}`], { domain })}; done`
      }
      submit={async ({ key, count }, header) => {
        const length = Number(count)
        if (length < 1 || length > TEST_CHECKS_MAX) throw new Error(`Send 1 to ${TEST_CHECKS_MAX} checks.`)
        const body = Array.from({ length }, () => ({ name, key }))
        const { data } = await api.POST('/v1/limit-checks', { params: { query: { domain }, header }, body })
        return (data as BatchCheckResponse).results
      }}
      success="Checks sent"
      result={(results) => <CheckResults results={results} />}
    />
  )
}

function CheckResults({ results }: { readonly results: readonly BatchCheckResult[] }) {
  const allowedCount = results.filter(({ allowed }) => allowed).length
  return (
    <>
      <strong>
        {allowedCount} allowed, {results.length - allowedCount} denied
      </strong>
      <Table
        label="Results"
        rows={[...results.entries()]}
        rowKey={([index]) => index}
        columns={[
          { header: 'Check', cell: ([index]) => index + 1 },
          {
            header: 'Result',
            kind: 'wrap',
            cell: ([, { allowed, error }]) =>
              error ?? <Badge tone={allowed ? 'good' : 'bad'}>{allowed ? 'Allowed' : 'Denied'}</Badge>,
          },
          { header: 'Remaining', kind: 'number', cell: ([, { remaining }]) => remaining },
          {
            header: 'Retry after',
            kind: 'number',
            cell: ([, { retry_after_ms }]) => (retry_after_ms ? formatDuration(retry_after_ms) : null),
          },
        ]}
      />
    </>
  )
}

/** The buttons that reset and block one key of a rate limit. */
export function KeyActions({
  name,
  domain,
  limitKey: key,
  isShadow,
}: LimitRef & { readonly limitKey: string; readonly isShadow: boolean }) {
  const shared = (action: 'reset' | 'block') => ({
    permission: ['write', 'limit', domain] as const,
    command: (values: object) => cliCommand('limit check', [`${name}=${key}`], { domain, action, ...values }),
    submit: (values: object, header: object) =>
      api.POST('/v1/limit-checks', {
        params: { query: { domain }, header },
        body: { name, key, action, ...values },
      }),
  })
  return (
    <>
      <Action
        {...shared('reset')}
        label="Reset"
        title={`Reset ${key}`}
        description="Restores the full allowance of this key, and lifts any block."
        success="Key reset"
      />
      <Action
        {...shared('block')}
        label="Block"
        title={`Block ${key}`}
        variant="danger"
        description={
          isShadow
            ? 'This rate limit is in shadow mode. Checks for this key stay allowed, and only count as denied.'
            : 'Denies every check for this key.'
        }
        initial={{ for: '10m' }}
        fields={({ bind }) => <TextField label="Duration" required {...bind('for')} />}
        success={isShadow ? 'Block saved, but not enforced in shadow mode' : 'Key blocked'}
      />
    </>
  )
}

/** The button that deletes a rate limit, unless its definition has changed since `version`. */
export function DeleteLimit({ name, domain, version }: LimitRef & { readonly version: string }) {
  return (
    <Action
      label="Delete"
      title={`Delete ${name}`}
      variant="danger"
      description="Deletes the rate limit, its overrides and the usage of all its keys."
      permission={['delete', 'limit', domain]}
      confirmText={name}
      command={() => cliCommand('limit delete', [name], { domain })}
      submit={(_, header) =>
        api.DELETE('/v1/limits/{name}', {
          params: { path: { name }, query: { domain }, header: { ...header, 'If-Match': version } },
        })
      }
      success="Rate limit deleted"
      onDone={() => navigate(['limits'], { domain })}
    />
  )
}
