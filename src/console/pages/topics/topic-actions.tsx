import { toBaseUnit } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { once } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { confirmationOf, formatCount } from '../../lib/format.ts'
import { navigate, route } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Collapsible } from '../../ui/layout.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { OFFSETS_NOTE } from '../../ui/values.tsx'
import { reloadRecords } from '../records/use-record-search.ts'

const NEW_TOPIC = { name: '', partitions: '', replicas: '', retention: '', cleanup: '', configs: '' }
const CLEANUP_POLICIES = {
  '': 'Broker default',
  delete: 'Delete old records',
  compact: 'Keep the latest per key',
  'compact,delete': 'Compact and delete',
}
const DELETION_BOUNDS = {
  latest: 'All records',
  time: 'Records before a time',
  offset: 'Records before an offset',
}
const DELETION = { before: 'latest' as keyof typeof DELETION_BOUNDS, time: '', offset: '', partition: '' }

interface TopicProps {
  readonly topic: string
  /** The current number of partitions. */
  readonly count: number
}

/** The button that creates a topic. */
export function CreateTopic() {
  return (
    <Action
      label="Create topic"
      variant="primary"
      permission={['create', 'topic']}
      initial={NEW_TOPIC}
      fields={NewTopicFields}
      command={(values) =>
        cliCommand('topic create', [values.name], {
          partitions: values.partitions,
          'replication-factor': values.replicas,
          config: configsOf(values).map((pair) => pair.join('=')),
        })
      }
      submit={(values) =>
        api.POST('/v1/topics', {
          body: {
            name: values.name,
            ...(values.partitions && { partition_count: Number(values.partitions) }),
            ...(values.replicas && { replication_factor: Number(values.replicas) }),
            configs: Object.fromEntries(configsOf(values)),
          },
        })
      }
      success="Topic created"
      onDone={({ name }) => navigate(['topics', name])}
    />
  )
}

function NewTopicFields({ bind }: Form<typeof NEW_TOPIC>) {
  const placeholder = 'Broker default'
  return (
    <>
      <TextField
        label="Name"
        required
        hint="Letters, digits, dots, hyphens and underscores."
        {...bind('name')}
      />
      <div class="field-row">
        <TextField
          label="Partitions"
          type="number"
          placeholder={placeholder}
          hint="Limits how many consumers of a group can read in parallel."
          {...bind('partitions')}
        />
        <TextField
          label="Retention"
          placeholder={placeholder}
          hint="Such as 12h or 7d. Use -1 to keep records forever."
          {...bind('retention')}
        />
      </div>
      <Collapsible summary="More options">
        <div class="field-row">
          <TextField
            label="Replication factor"
            type="number"
            placeholder={placeholder}
            hint="With 3, one broker can be down."
            {...bind('replicas')}
          />
          <SelectField<string> label="Cleanup" options={CLEANUP_POLICIES} {...bind('cleanup')} />
        </div>
        <TextField label="Other configs" rows={3} hint="One NAME=VALUE per line." {...bind('configs')} />
      </Collapsible>
    </>
  )
}

function configsOf({ retention, cleanup, configs }: typeof NEW_TOPIC) {
  const lines = [
    retention && `retention.ms=${retention}`,
    cleanup && `cleanup.policy=${cleanup}`,
    ...configs.split('\n'),
  ]
  return lines
    .filter((line) => line.trim() !== '')
    .map((line) => {
      const [name, value] = line.trim().split(/\s*=\s*(.*)/)
      if (!name || value === undefined) throw new Error(`"${line}" is not a config. Use the form NAME=VALUE.`)
      return [name, toBaseUnit(name, value)] as const
    })
}

/** The button that deletes one or more topics. */
export function DeleteTopics({ names }: { readonly names: readonly string[] }) {
  const isOne = names.length === 1
  return (
    <Action
      label={isOne ? 'Delete topic' : 'Delete topics'}
      variant="danger"
      description={`Permanently deletes ${names.join(', ')}, with all records and committed offsets.`}
      permission={names.map((name) => ['delete', 'topic', name] as const)}
      confirmText={confirmationOf(names, 'topic')}
      command={() => cliCommand('topic delete', names)}
      submit={(_, _header, sendEach) =>
        sendEach(names, (topic) => api.DELETE('/v1/topics/{topic}', { params: { path: { topic } } }))
      }
      success={`${formatCount(names.length, 'topic')} deleted`}
      onDone={() => route.value.segments.length > 1 && navigate(['topics'])}
    />
  )
}

/** The button that increases a topic's partition count. */
export function AddPartitions({ topic, count }: TopicProps) {
  return (
    <Action
      label="Add partitions"
      description="You cannot remove partitions later. Existing keys may map to other partitions, so their new records can be consumed before older ones."
      permission={['alter', 'topic', topic]}
      initial={{ to: String(count + 1) }}
      fields={({ bind }) => (
        <TextField
          label="New partition count"
          type="number"
          required
          hint={`The topic has ${formatCount(count, 'partition')}.`}
          {...bind('to')}
        />
      )}
      command={(options) => cliCommand('topic add-partitions', [topic], options)}
      submit={({ to }) =>
        api.POST('/v1/topics/{topic}/partitions', {
          params: { path: { topic } },
          body: { partition_count: Number(to) },
        })
      }
      success="Partitions added"
    />
  )
}

/** The button that deletes a topic's oldest records, with a preview of their number. */
export function DeleteRecords({ topic, count }: TopicProps) {
  const send = ({ before, time, offset, partition }: typeof DELETION, dry_run: boolean) =>
    api.POST('/v1/topics/{topic}/delete-records', {
      params: { path: { topic } },
      body: {
        before,
        dry_run,
        ...(before === 'time' && { time }),
        ...(before === 'offset' && { offset: Number(offset) }),
        ...(partition && { partition: Number(partition) }),
      },
    })
  const positionOf = (values: typeof DELETION) => (values.before === 'latest' ? 'end' : values[values.before])
  function Fields({ values, bind }: Form<typeof DELETION>) {
    const isComplete = positionOf(values) !== '' && Number(values.partition) < count
    const preview = useQuery(isComplete ? [values] : null, () => send(values, true), {
      debounceMs: 200,
      refreshMs: null,
    })
    return (
      <>
        <div class="field-row">
          <SelectField label="Delete" options={DELETION_BOUNDS} {...bind('before')} />
          <TextField label="Partition" type="number" placeholder="All" {...bind('partition')} />
        </div>
        {values.before === 'time' && <TimeField label="Time" required {...bind('time')} />}
        {values.before === 'offset' && (
          <TextField label="Offset" type="number" required {...bind('offset')} />
        )}
        {isComplete && (
          <Loaded query={preview}>
            {({ record_count }) => (
              <Notice tone="warning">
                This permanently deletes the records at {formatCount(record_count, 'offset')}. {OFFSETS_NOTE}.
              </Notice>
            )}
          </Loaded>
        )}
      </>
    )
  }
  return (
    <Action
      label="Delete records"
      variant="danger"
      permission={['delete', 'topic', topic]}
      confirmText={topic}
      initial={DELETION}
      onDone={reloadRecords}
      fields={Fields}
      command={(values) =>
        cliCommand('records delete', [topic], {
          before: positionOf(values),
          partition: values.partition,
          execute: true,
        })
      }
      submit={async (values, header) => {
        if (values.before === 'latest') {
          // A retry must not delete the records that have arrived since the first attempt.
          const { data } = await api.GET('/v1/topics/{topic}', { params: { path: { topic } } })
          const ends = data.partitions.map(({ end_offset }) => end_offset)
          requireUnchanged(ends, await once(header, async () => ends))
        }
        return send(values, false)
      }}
      success="Records deleted"
    />
  )
}
