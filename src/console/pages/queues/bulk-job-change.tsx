import { type Signal, useSignal } from '@preact/signals'
import { useLayoutEffect } from 'preact/hooks'
import type { BulkJobAction } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api, isTemporary } from '../../lib/api.ts'
import type { IdempotencyHeader } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Action } from '../../ui/action.tsx'
import { Properties } from '../../ui/layout.tsx'
import { Bar, Loaded, Notice } from '../../ui/status.tsx'
import { Time } from '../../ui/values.tsx'
import { CHANGES, type JobChangeName } from './job-actions.tsx'
import { NO_NAME } from './job-status.tsx'

/** A step is sent this often, one second apart, which outlasts a failover. */
const STEP_TRIES_MAX = 30
/** How long the dialog counts jobs before it shows a lower bound. */
const COUNT_MS_MAX = 5_000

/** The conditions that select jobs, all of which must hold. */
export type JobFilter = Omit<BulkJobAction, 'action' | 'cursor' | 'dry_run' | 'selection'>

/** The position of a bulk action. `total` estimates the number of jobs to scan. */
const START = { cursor: '', changed: 0, skipped: 0, remaining: 0, total: 0 }
type Progress = Signal<typeof START | null>

interface Props {
  readonly queue: string
  readonly change: JobChangeName
  readonly filter: JobFilter
  /** Names the jobs on the button. */
  readonly subject: string
  /** An example of the message that the filter's `error_fingerprint` stands for. */
  readonly message?: string
}

/** The button that changes all jobs that match a filter. Closing its dialog stops after the current step. */
export function BulkJobChange({ queue, change, subject, message, ...props }: Props) {
  const filter: JobFilter = { ...(change === 'retry' && { state: 'failed' }), ...props.filter }
  const { label, states, effect, success } = CHANGES[change]
  const { state, id, name, search, error_type: errorType, since, until } = filter
  const progress: Progress = useSignal(null)
  return (
    <Action
      label={label(subject)}
      description={`${effect} This applies to all jobs that match now, on every page:`}
      {...(change === 'delete' && { variant: 'danger', confirmText: confirmationOf([queue], 'queue') })}
      permission={[
        ['read', 'queue', queue],
        [change === 'delete' ? 'delete' : 'write', 'queue', queue],
      ]}
      disabledReason={
        state && !states.includes(state) ? `This applies only to jobs that are ${states.join(' or ')}.` : null
      }
      initial={{ selection: '' }}
      isReady={({ selection }) => selection !== ''}
      fields={({ set }) => (
        <>
          <Properties
            of={{
              Queue: queue,
              State: state ?? states.join(', '),
              ID: id,
              Name: name === '' ? NO_NAME : name,
              'Deduplication ID': filter.deduplication_id,
              Contains: search,
              'Error type': errorType === '' ? 'None' : errorType,
              'Error message': message && `${message} (IDs and quantities may differ)`,
              'Error fingerprint': filter.error_fingerprint,
              'Enqueued from': since && <Time value={since} />,
              'Enqueued until': until && <Time value={until} />,
            }}
          />
          <MatchCount
            queue={queue}
            action={{ action: change, ...filter }}
            onCounted={(selection) => set({ selection })}
          />
          <ProgressBar progress={progress} />
        </>
      )}
      command={() => commandOf(queue, change, filter)}
      submit={({ selection }, header) =>
        runSteps(queue, { action: change, ...filter, selection }, header, progress)
      }
      success={success}
      result={({ changed, skipped }) => (
        <Notice tone={changed > 0 ? 'good' : 'info'} title={`${formatCount(changed, 'job')} changed`}>
          {skipped > 0 && `Skipped ${formatCount(skipped, 'job')} whose state did not allow the change.`}
        </Notice>
      )}
    />
  )
}

function commandOf(queue: string, change: JobChangeName, { id, ...filter }: JobFilter): string {
  if (id) return cliCommand(`job ${change}`, [queue, id])
  const flags = Object.entries(filter).map(([field, value]) => {
    const flag = field.replace('_', '-')
    // `cliCommand` omits an empty value, which would select every name or error type.
    return value === '' ? [`${flag}=`, true] : [flag, value]
  })
  return cliCommand(`job ${change}`, [queue], {
    all: flags.length === 0,
    ...Object.fromEntries(flags),
    yes: change === 'delete',
  })
}

interface CountProps {
  readonly queue: string
  readonly action: BulkJobAction
  /** Receives the value that limits the action to the counted jobs. */
  readonly onCounted: (selection: string) => void
}

/** The number of jobs that a bulk action would change, from a dry run. */
function MatchCount({ queue, action, onCounted }: CountProps) {
  const query = useQuery([queue, action], (signal) => countMatches(queue, action, signal), {
    refreshMs: null,
  })
  const selection = query.data?.selection ?? ''
  useLayoutEffect(() => onCounted(selection), [selection])
  return (
    <Loaded query={query}>
      {({ count, isComplete }) => (
        <Notice title={`This changes ${isComplete ? '' : 'at least '}${formatCount(count, 'job')}`} />
      )}
    </Loaded>
  )
}

async function countMatches(queue: string, action: BulkJobAction, signal: AbortSignal) {
  const endMs = performance.now() + COUNT_MS_MAX
  let count = 0
  let selection: string | undefined
  let cursor: string | null = ''
  while (cursor !== null && performance.now() < endMs) {
    const body: BulkJobAction = { ...action, dry_run: true, cursor }
    const { data } = await api.POST('/v1/queues/{queue}/job-actions', {
      params: { path: { queue } },
      body,
      signal,
    })
    count += data.changed
    selection ??= data.selection
    cursor = data.next
  }
  return { data: { count, selection, isComplete: cursor === null } }
}

function ProgressBar({ progress }: { readonly progress: Progress }) {
  useLayoutEffect(
    () => () => {
      progress.value = null
    },
    [],
  )
  if (progress.value === null) return null
  const { changed, remaining, total } = progress.value
  return (
    <div role="status">
      <Bar label="Progress" fraction={1 - remaining / total} />
      {formatCount(changed, 'job')} changed so far. If you close this dialog, the action stops.
    </div>
  )
}

/** Runs a bulk action to its end. After an error, another call continues with the step that failed. */
async function runSteps(queue: string, action: BulkJobAction, header: IdempotencyHeader, progress: Progress) {
  let last = progress.value ?? { ...START }
  progress.value = last
  for (let tryCount = 1; progress.value === last; tryCount++) {
    try {
      const { data } = await api.POST('/v1/queues/{queue}/job-actions', {
        params: {
          path: { queue },
          header: { 'Idempotency-Key': `${header['Idempotency-Key']}-${last.cursor}` },
        },
        body: { ...action, cursor: last.cursor },
      })
      const isOpen = progress.value === last
      const changed = last.changed + data.changed
      const skipped = last.skipped + data.skipped
      if (data.next === null) return { changed, skipped }
      const total = Math.max(last.total, changed + skipped + data.remaining)
      last = { cursor: data.next, changed, skipped, remaining: data.remaining, total }
      if (isOpen) progress.value = last
      tryCount = 0
    } catch (error) {
      if (!isTemporary(error) || tryCount === STEP_TRIES_MAX) throw error
      await new Promise((resolve) => setTimeout(resolve, 1_000))
    }
  }
  throw new Error(`The action stopped after it changed ${formatCount(last.changed, 'job')}.`)
}
