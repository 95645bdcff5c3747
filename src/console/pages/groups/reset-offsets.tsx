import type { Group, GroupPartition, OffsetResetPlan } from '../../../../sdk/javascript/src/client.ts'
import { api } from '../../lib/api.ts'
import { type IdempotencyHeader, once } from '../../lib/bulk.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { formatCount, formatNumber, ifKnown } from '../../lib/format.ts'
import { useQuery } from '../../lib/use-query.ts'
import { Action, type Form } from '../../ui/action.tsx'
import { SelectField, TextField, TimeField } from '../../ui/fields.tsx'
import { Empty, Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { OFFSETS_NOTE } from '../../ui/values.tsx'
import { groupName, offsetHeader, partitionName } from './labels.ts'

const TARGETS = {
  latest: 'The end: skip the backlog',
  earliest: 'The beginning: process everything again',
  time: 'A point in time',
  committed: 'A number of records forward or back',
  offset: 'A specific offset',
  group: 'The offsets of another group',
}
const INITIAL = {
  to: 'latest' as keyof typeof TARGETS,
  topic: '',
  time: '',
  shift: '1',
  offset: '',
  source: '',
}

type Values = typeof INITIAL

interface ResetProps {
  readonly group: Group
  /** The partitions to reset. Default: the user selects one topic or all. */
  readonly partitions?: readonly GroupPartition[]
}

/** The button that resets a group's offsets, with a live preview. */
export function ResetOffsets(props: ResetProps) {
  const { group, partitions } = props
  return (
    <Action
      label="Reset offsets"
      title={`Reset the offsets of ${groupName(group)}`}
      description={
        group.type === 'share' &&
        'Every record from the new start offset is delivered again, even if it was accepted or rejected.'
      }
      variant="primary"
      isWide
      permission={['read', 'group', group.id]}
      initial={INITIAL}
      fields={(form) => <ResetFields {...form} {...props} />}
      command={(values) =>
        cliCommand('group reset-offsets', [group.id], {
          ...targetOf(values).flag,
          topic: partitions?.map(({ topic, partition }) => `${topic}:${partition}`) ?? values.topic,
          execute: true,
        })
      }
      submit={(values, header) => reset(props, values, header)}
      success="Offsets reset"
    />
  )
}

/** Returns the position selected in the offset reset form, as a CLI option and as request fields. */
function targetOf({ to, time, shift, offset, source }: Values) {
  return {
    latest: { flag: { to: 'end' }, fields: {} },
    earliest: { flag: { to: 'beginning' }, fields: {} },
    time: { flag: { to: time }, fields: { time } },
    committed: { flag: { 'shift-by': shift }, fields: { shift: Number(shift) } },
    offset: { flag: { to: offset }, fields: { offset: Number(offset) } },
    group: { flag: { 'to-group': source }, fields: { group: source } },
  }[to]
}

function send({ group, partitions }: ResetProps, values: Values, dry_run: boolean) {
  const topics =
    partitions?.map(({ topic, partition }) => ({ topic, partitions: [partition] })) ??
    (values.topic && [{ topic: values.topic }])
  return api.POST('/v1/groups/{group}/reset-offsets', {
    params: { path: { group: group.key } },
    body: { to: values.to, ...targetOf(values).fields, ...(topics && { topics }), dry_run },
  })
}

/** Commits fixed offsets, so that a retry does not move the group any further. */
async function reset(props: ResetProps, values: Values, header: IdempotencyHeader) {
  const { partitions } = (await once(header, () => send(props, values, true))).data
  // A list cannot carry another group's commit metadata, and the broker explains an empty plan.
  if (values.to === 'group' || partitions.length === 0) return send(props, values, false)
  const offsets = partitions.map(({ topic, partition, new_offset }) => ({
    topic,
    partition,
    offset: new_offset,
  }))
  return api.POST('/v1/groups/{group}/reset-offsets', {
    params: { path: { group: props.group.key } },
    body: { to: 'offsets', offsets },
  })
}

function ResetFields({ values, bind, ...props }: ResetProps & Form<Values>) {
  const { to } = values
  const isComplete = !Object.values(targetOf(values).flag).includes('')
  const preview = useQuery(isComplete ? [values] : null, () => send(props, values, true), { debounceMs: 200 })
  const topics = {
    '': 'All topics of the group',
    ...Object.fromEntries(props.group.partitions.map(({ topic }) => [topic, topic])),
  }
  return (
    <>
      <div class="field-row">
        <SelectField label="Move to" options={TARGETS} {...bind('to')} />
        {to === 'time' && <TimeField label="Time" required {...bind('time')} />}
        {to === 'committed' && (
          <TextField
            label="Records"
            type="number"
            required
            hint="A negative number moves back."
            {...bind('shift')}
          />
        )}
        {to === 'offset' && <TextField label="Offset" type="number" required {...bind('offset')} />}
        {to === 'group' && <TextField label="Group ID" required {...bind('source')} />}
        {!props.partitions && <SelectField<string> label="Topic" options={topics} {...bind('topic')} />}
      </div>
      {isComplete && <Loaded query={preview}>{(plan) => <Preview group={props.group} plan={plan} />}</Loaded>}
    </>
  )
}

function Preview({ group, plan }: { readonly group: Group; readonly plan: OffsetResetPlan }) {
  const [member] = group.members
  return (
    <>
      {plan.warnings.map((warning) => (
        <Notice key={warning} tone="warning">
          Note that {warning}.
        </Notice>
      ))}
      {plan.member_count > 0 && (
        <Notice tone="warning" title="Stop the consumers first">
          The group has {formatCount(plan.member_count, 'active member')}
          {member && `, such as ${member.client_id} on ${member.host}`}. Running consumers would overwrite the
          new offsets. This message disappears when they have left.
        </Notice>
      )}
      <Table
        label="Preview"
        rows={plan.partitions}
        rowKey={partitionName}
        empty={<Empty title="No offsets would change" />}
        columns={[
          { header: 'Partition', cell: partitionName },
          {
            header: 'Effect',
            kind: 'fill',
            cell: (row) =>
              group.type === 'share'
                ? `Delivers ${formatCount(row.lag, 'record')}`
                : describeMove(row.skipped),
          },
          {
            header: offsetHeader(group),
            kind: 'number',
            cell: (row) => ifKnown(row.committed_offset, formatNumber),
          },
          { header: 'New offset', kind: 'number', cell: (row) => formatNumber(row.new_offset) },
          { header: 'New lag', kind: 'number', cell: ({ lag }) => formatNumber(lag) },
        ]}
      />
      <p class="muted small">
        These numbers count offsets. {OFFSETS_NOTE}. Without a commit, they count from the start of the
        partition.
      </p>
    </>
  )
}

function describeMove(distance: number): string {
  return distance === 0
    ? 'No change'
    : `${distance > 0 ? 'Skips' : 'Repeats'} ${formatCount(Math.abs(distance), 'record')}`
}
