import { useLayoutEffect } from 'preact/hooks'
import type { DeadLetter, RedriveRequest } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { CheckField, TextField } from '../../ui/fields.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { recordId } from '../records/record-content.ts'
import { reloadRecords } from '../records/use-record-search.ts'
import { TopicField } from '../topics/topic-field.tsx'

interface RedriveProps {
  readonly topic: string
  readonly label: string
  /**
   * The dead-letter records to redrive (send back for processing). Default: all that have not been redriven.
   */
  readonly letters?: readonly DeadLetter[]
  readonly reason?: string
}

type Ranges = NonNullable<RedriveRequest['ranges']>

interface RedriveValues {
  to: string
  copyFrom: string
  includeUnverified: boolean
  reason: string
  onlyTo: string[] | undefined
  /** The offsets that the user has selected, or seen counted. Newer dead letters are not redriven. */
  ranges: Ranges | undefined
}

/** The button that sends dead letters back for processing. */
export function RedriveAction({ topic, label, letters, reason = '' }: RedriveProps) {
  const pending = letters?.filter(({ redriven }) => !redriven)
  const targets = [...new Set(pending?.map(({ redrive_topic }) => redrive_topic))]
  return (
    <Action
      label={label}
      title={pending ? `Redrive ${formatCount(pending.length, 'record')}` : `Redrive ${topic}`}
      {...(!pending && { variant: 'primary' })}
      description="Sends each pending record back for processing, once. Fix the cause first, or the record fails again."
      permission={[
        ['write', 'transactional-id', `${topic}.redrive`],
        ['read', 'group', `${topic}.redrive`],
      ]}
      disabledReason={pending?.length === 0 ? 'These records have already been redriven.' : null}
      initial={{
        ranges: pending?.map(({ partition, offset }) => ({ partition, offset, end: offset + 1 })) as
          | Ranges
          | undefined,
        to: '',
        copyFrom: '',
        includeUnverified: false,
        reason,
        onlyTo: pending && targets.filter((name) => name !== null),
      }}
      fields={({ bind, ...form }) => (
        <>
          {!pending && (
            <TextField label="Only if the reason contains" placeholder="Any reason" {...bind('reason')} />
          )}
          <DestinationFields targets={targets} bind={bind} {...form} />
          {!pending && <Destinations topic={topic} {...form} />}
          <CheckField
            label="Include unverified records, which any writer of this topic could have forged"
            {...bind('includeUnverified')}
          />
        </>
      )}
      command={({ to, copyFrom, includeUnverified, reason, onlyTo }) =>
        cliCommand('dlq redrive', [topic], {
          to,
          reason,
          'copy-from': to && copyFrom,
          'only-to': !to && onlyTo,
          'include-unverified': includeUnverified,
          record: pending?.map(recordId),
        })
      }
      submit={({ to, copyFrom, includeUnverified, reason, onlyTo = [], ranges }) => {
        if (ranges === undefined) throw new Error('Wait until the records are counted.')
        if (!to && !pending && onlyTo.length === 0) throw new Error('Select or enter a destination.')
        const selection = {
          ranges,
          ...(to ? { to, copy_from: copyFrom ? [copyFrom] : [] } : { only_to: onlyTo }),
        }
        return redrive(topic, { reason, include_unverified: includeUnverified, ...selection }).finally(
          reloadRecords,
        )
      }}
      success="Redrive finished"
      result={(result) => <RedriveOutcome {...result} />}
    />
  )
}

function DestinationFields({
  targets,
  bind,
  values,
}: { readonly targets: readonly (string | null)[] } & Form<RedriveValues>) {
  return (
    <>
      <TopicField
        label="Destination topic"
        required={targets.includes(null)}
        placeholder={targets.filter(Boolean).join(', ')}
        hint={
          targets.includes(null)
            ? 'A record has no source topic to return to, so choose one.'
            : 'Default: only the consumer group, webhook or share group that failed. Every reader of a topic that you enter receives the record.'
        }
        {...bind('to')}
      />
      {values.to && (
        <TopicField
          label="Allow copying from"
          hint="A share group's dead letters refer to records in its source topic. Name that topic to copy them."
          {...bind('copyFrom')}
        />
      )}
    </>
  )
}

/**
 * Previews the destination topics of a dead-letter redrive. Any writer of the dead-letter topic can forge
 * them, so the redrive uses only those that the user leaves checked. It ends where the preview has ended.
 */
function Destinations({
  topic,
  values: { to, reason, onlyTo = [] },
  set,
}: { readonly topic: string } & Omit<Form<RedriveValues>, 'bind'>) {
  const query = useQuery(
    [reason],
    async (signal) => ({
      data: await redrive(topic, { reason, dry_run: true, include_unverified: true }, signal),
    }),
    { refreshMs: null, debounceMs: 200 },
  )
  // A reload after a failed attempt must keep the user's selection.
  useLayoutEffect(
    () => set({ onlyTo: query.data && [...query.data.counts.keys()], ranges: query.data?.selected }),
    [query.data === undefined],
  )
  return (
    <Loaded query={query}>
      {({ counts, readers, unread, unroutable }) =>
        to ? (
          <Notice>
            Sends up to{' '}
            {formatCount(
              [...counts.values(), ...unread.values()].reduce((a, b) => a + b, unroutable),
              'record',
            )}
            .
          </Notice>
        ) : (
          <>
            {counts.size === 0 && (
              <Notice>No pending record matches and can return to its source topic.</Notice>
            )}
            {[...counts].map(([name, count]) => (
              <CheckField
                key={name}
                label={`Send ${formatCount(count, 'record')} to ${describeReaders(readers.get(name), name) ?? name}`}
                value={onlyTo.includes(name)}
                onChange={(isChecked) =>
                  set({ onlyTo: isChecked ? [...onlyTo, name] : onlyTo.filter((other) => other !== name) })
                }
              />
            ))}
            {[...unread].map(([reason, count]) => (
              <Notice key={reason} tone="warning">
                Skips {formatCount(count, 'record')} because {reason}.
              </Notice>
            ))}
          </>
        )
      }
    </Loaded>
  )
}

/** Names the webhooks and share groups that get a topic's dead letters. Returns null if any goes to the topic itself. */
function describeReaders(readers: ReadonlySet<string | undefined> | undefined, topic: string): string | null {
  if (readers === undefined || readers.has(undefined)) return null
  return readers.size === 1 ? [...readers][0]! : `the ${readers.size} readers of ${topic} that failed`
}

function RedriveOutcome({
  counts,
  readers,
  unread,
  unverified,
  unroutable,
}: Awaited<ReturnType<typeof redrive>>) {
  return (
    <>
      {[...counts].map(([name, count]) => (
        <Notice key={name} tone="good">
          Sent {formatCount(count, 'record')} to{' '}
          {describeReaders(readers.get(name), name) ?? <a href={href(['topics', name])}>{name}</a>}.
        </Notice>
      ))}
      {[...unread].map(([reason, count]) => (
        <Notice key={reason} tone="warning">
          Skipped {formatCount(count, 'record')} because {reason}.
        </Notice>
      ))}
      {unverified > 0 && (
        <Notice tone="warning">
          Skipped {formatCount(unverified, 'unverified record')}. Inspect the pending records before you
          include them.
        </Notice>
      )}
      {unroutable > 0 && (
        <Notice tone="warning">
          Skipped {formatCount(unroutable, 'record')} without a source topic. Redrive again with a destination
          topic.
        </Notice>
      )}
      {counts.size + unread.size + unverified + unroutable === 0 && (
        <Notice>No pending records matched.</Notice>
      )}
    </>
  )
}

async function redrive(
  topic: string,
  { reason, ...rest }: RedriveRequest,
  signal: AbortSignal | null = null,
) {
  const request: RedriveRequest = { ...rest, ...(reason ? { reason } : {}) }
  const counts = new Map<string, number>()
  const readers = new Map<string, Set<string | undefined>>()
  const unread = new Map<string, number>()
  let selected: Ranges | undefined
  let unverified = 0
  let unroutable = 0
  for (let body = request; body.ranges?.length !== 0; ) {
    const { data } = await api.POST('/v1/dead-letters/{topic}/redrive', {
      params: { path: { topic } },
      body,
      signal,
    })
    // Only the preview has unconfirmed destinations.
    for (const sent of [...data.sent, ...data.unconfirmed]) {
      counts.set(sent.topic, (counts.get(sent.topic) ?? 0) + sent.records)
      readers.set(sent.topic, (readers.get(sent.topic) ?? new Set<string | undefined>()).add(sent.reader))
    }
    selected ??= data.selected
    for (const { reason, count } of data.unread) unread.set(reason, (unread.get(reason) ?? 0) + count)
    unverified += data.unverified
    unroutable += data.unroutable
    body = { ...body, ranges: data.remaining }
  }
  return { counts, readers, selected, unread, unverified, unroutable }
}
