import type { Dependency } from '../../../../sdk/javascript/src/generated/paths.ts'
import {
  DURATION,
  type Field,
  type FieldRows,
  JSON_VALUE,
  listOf,
  NAMED_VALUES,
  NUMBER,
  RETRY_FIELDS,
  TEXT,
  type Texts,
} from '../definitions/definition-form.tsx'

// The texts `trigger` and `kind` are not part of a definition. They select the fields that apply.
const triggerIs =
  (value: string) =>
  ({ trigger }: Texts) =>
    trigger === value
const kindIs =
  (...values: string[]) =>
  ({ kind }: Texts) =>
    values.includes(kind!)
const isJob = kindIs('queue')

const DEPENDENCIES = {
  required: true,
  placeholder: 'extract, load',
  hint: 'Separate names with commas. Each must succeed, unless you add "on failure" or "on completion".',
  codec: listOf({
    format: ({ id, on }: Dependency) => (on ? `${id} on ${on}` : id),
    parse(text) {
      const [id, on] = text.split(/\s+on\s+/)
      return { id, on }
    },
  }),
}

/** The fields that determine when a schedule runs. */
export const TIMING_FIELDS: FieldRows = [
  [
    { path: 'pattern', label: 'Pattern', flag: 'pattern', required: true, when: triggerIs('time') },
    {
      path: 'zone',
      label: 'Time zone',
      flag: 'zone',
      placeholder: 'UTC',
      suggestions: Intl.supportedValuesOf('timeZone'),
    },
    { path: 'depends_on.all', label: 'After all of', ...DEPENDENCIES, when: triggerIs('all') },
    { path: 'depends_on.any', label: 'After any of', ...DEPENDENCIES, when: triggerIs('any') },
  ],
]

/** The fields that name the target of a schedule. One of them is visible. */
export const TARGET_FIELDS: readonly Field[] = [
  {
    path: 'target.topic',
    label: 'Topic',
    flag: 'topic',
    control: 'topic',
    required: true,
    hint: 'The topic is created if it does not exist.',
    when: kindIs('topic'),
  },
  { path: 'target.webhook', label: 'Webhook', flag: 'webhook', required: true, when: kindIs('webhook') },
  {
    path: 'target.queue',
    label: 'Job queue',
    flag: 'queue',
    required: true,
    hint: 'The name of an existing job queue.',
    when: kindIs('queue'),
  },
]

/** The optional schedule fields, by heading. */
export const FIELD_GROUPS: Readonly<Record<string, FieldRows>> = {
  Payload: [
    [
      { path: 'target.value', label: 'Value', flag: 'value', rows: 3, when: kindIs('topic', 'webhook') },
      {
        path: 'target.payload',
        label: 'Payload',
        flag: 'payload',
        codec: JSON_VALUE,
        rows: 3,
        hint: "Any JSON value. The job's handler receives it.",
        when: isJob,
      },
    ],
    [
      { path: 'target.key', label: 'Key', flag: 'key', when: kindIs('topic', 'webhook') },
      {
        path: 'target.headers',
        label: 'Headers',
        codec: NAMED_VALUES,
        rows: 2,
        placeholder: 'name: value',
        when: kindIs('topic', 'webhook'),
      },
      { path: 'target.name', label: 'Job name', flag: 'name', hint: 'Selects the handler.', when: isJob },
      { path: 'target.group', label: 'Group', flag: 'group', when: isJob },
    ],
  ],
  'Start, end and exclusions': [
    [
      { path: 'start', label: 'Start', flag: 'start', control: 'time' },
      { path: 'end', label: 'End', flag: 'end', control: 'time' },
      { path: 'limit', label: 'Run limit', flag: 'limit', codec: NUMBER, hint: 'Counted from the start.' },
    ],
    [
      {
        path: 'exclude',
        label: 'Exclusions',
        flag: 'exclude',
        codec: listOf(TEXT, '\n'),
        rows: 2,
        hint: 'One date or cron pattern per line.',
      },
    ],
    [
      { path: 'jitter_ms', label: 'Jitter', flag: 'jitter', codec: DURATION, placeholder: '0s' },
      {
        path: 'dialect',
        label: 'Cron dialect',
        flag: 'dialect',
        options: {
          '': 'Default',
          millrace: 'Millrace',
          unix: 'Unix',
          kubernetes: 'Kubernetes',
          quartz: 'Quartz',
        },
      },
      {
        path: 'dst',
        label: 'Daylight saving time',
        flag: 'dst',
        options: {
          '': 'Default',
          vixie: 'Run skipped times late',
          skip: 'Omit skipped times',
          literal: 'Follow the local clock',
        },
      },
    ],
  ],
  'Missed runs, overlap and retries': [
    [
      {
        path: 'misfire.policy',
        label: 'After downtime',
        flag: 'misfire',
        options: {
          '': 'Run the latest missed run',
          fire_all: 'Run all missed runs',
          window: 'Run those within a window',
          skip: 'Skip missed runs',
        },
      },
      { path: 'misfire.window_ms', label: 'Catch-up window', flag: 'misfire-window', codec: DURATION },
      {
        path: 'misfire.max',
        label: 'Catch-up limit',
        flag: 'misfire-max',
        codec: NUMBER,
        placeholder: '100',
      },
    ],
    [
      {
        path: 'overlap',
        label: 'If runs overlap',
        flag: 'overlap',
        options: {
          '': 'Skip the new run',
          buffer_one: 'Queue one run',
          buffer_all: 'Queue all runs',
          cancel_other: 'Cancel the earlier run',
          terminate_other: 'Terminate the earlier run',
          allow_all: 'Run concurrently',
        },
        when: isJob,
      },
      {
        path: 'target.priority',
        label: 'Priority',
        hint: 'From -255 to 255. Higher priorities start first.',
        flag: 'priority',
        codec: NUMBER,
        when: isJob,
      },
      { path: 'target.timeout_ms', label: 'Timeout', flag: 'timeout', codec: DURATION, when: isJob },
      { path: 'deadline_ms', label: 'Deadline', flag: 'deadline', codec: DURATION, when: isJob },
    ],
    [
      ...RETRY_FIELDS.map((field) => ({
        ...field,
        path: `target.${field.path}`,
        placeholder: "The queue's",
        when: isJob,
      })),
      {
        path: 'target.retry.delay_max_ms',
        label: 'Longest retry delay',
        codec: DURATION,
        placeholder: "The queue's",
        when: isJob,
      },
    ],
    [
      {
        path: 'target.retry.jitter',
        label: 'Retry jitter',
        codec: NUMBER,
        placeholder: "The queue's",
        when: isJob,
      },
      {
        path: 'target.retry.stalls',
        label: 'Stalls allowed',
        codec: NUMBER,
        placeholder: "The queue's",
        when: isJob,
      },
    ],
  ],
}

export const SCHEDULE_FIELDS = [TIMING_FIELDS, [TARGET_FIELDS], ...Object.values(FIELD_GROUPS)].flat(2)
