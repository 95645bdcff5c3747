import { assert } from '../src/base/assert.ts'
import { type OptionDefinition, type OptionTable, optionSupport } from '../src/base/options.ts'
import { brokerOptions } from '../src/broker/options/broker-option-table.ts'
import { clientMetricsOptions } from '../src/broker/options/client-metrics-options.ts'
import { groupOptions } from '../src/broker/options/group-options.ts'
import { brokerSynonymNames, isTopicOption } from '../src/broker/options/resolved-option.ts'
import { topicOptions } from '../src/broker/options/topic-options.ts'
import { table as markdownTable, writePage } from './doc-page-writer.ts'

/**
 * Writes docs/reference/configuration.md from the declarations of src/broker/options. `--check` writes
 * nothing and fails on a difference.
 */

const ESSENTIAL_COUNT_MAX = 25

/** The broker options that open the page, by subject. All others are listed as advanced. */
const ESSENTIAL_OPTIONS: Record<string, readonly (keyof typeof brokerOptions)[]> = {
  'Broker and listeners': ['node.id', 'log.dirs', 'listeners', 'advertised.listeners', 'http.listener'],
  Cluster: ['peer.listener', 'peer.advertised.listener', 'peer.initial.brokers', 'peer.join', 'broker.rack'],
  'Topic defaults': [
    'auto.create.topics.enable',
    'num.partitions',
    'default.replication.factor',
    'log.retention.hours',
    'log.retention.bytes',
    'message.max.bytes',
  ],
  Security: [
    'listener.security.protocol.map',
    'ssl.keystore.location',
    'ssl.truststore.location',
    'authorizer.class.name',
    'super.users',
    'secrets.key.file',
  ],
  'Built-in services': ['service.memory.bytes', 'resp.listener', 'egress.allowed.networks'],
}
const ESSENTIAL_NAMES: readonly string[] = Object.values(ESSENTIAL_OPTIONS).flat()

const SECTIONS: readonly (readonly [title: string, intro: string, table: OptionTable])[] = [
  [
    'Advanced broker configs',
    'Keep these defaults unless a guide or an error message names the config.',
    brokerOptions,
  ],
  [
    'Topic configs',
    'Set these when you create or alter a topic. Without a topic-level value, the listed broker config applies.',
    topicOptions,
  ],
  ['Group configs', 'These apply to one consumer, share or streams group.', groupOptions],
  ['Client metrics configs', 'These apply to a client metrics subscription (KIP-714).', clientMetricsOptions],
]

function formatValue(text: string | null): string {
  if (text === null) return 'none'
  return text === '' ? 'empty' : `\`${text}\``
}

function formatType(definition: OptionDefinition): string {
  const { type, min, max, oneOf } = definition
  if (oneOf !== undefined) return `${type}: ${oneOf.map(formatValue).join(', ')}`
  if (min !== undefined && max !== undefined) return `${type}, ${min} to ${max}`
  if (min !== undefined) return `${type}, at least ${min}`
  if (max !== undefined) return `${type}, at most ${max}`
  return type
}

function description({ doc, kafkaDifference, isMillraceOnly, scope }: OptionDefinition): string {
  const notes = [
    scope === 'broker' ? '*Each broker may have its own value.*' : '',
    isMillraceOnly === true ? '*Not a Kafka broker config.*' : '',
    kafkaDifference ? `*Differs from Kafka: ${kafkaDifference}.*` : '',
  ]
  return [doc, ...notes].filter((part) => part !== '').join(' ')
}

function sortedEntries(table: OptionTable): [string, OptionDefinition][] {
  return Object.entries(table).sort(([a], [b]) => (a < b ? -1 : 1))
}

function configTable(table: OptionTable, names: readonly string[]): string {
  const isTopic = table === topicOptions
  const rows = names.map((name) => {
    const definition = table[name]!
    const synonyms = isTopicOption(name) ? brokerSynonymNames(name).map(formatValue).join(', ') : ''
    const fourth = isTopic ? synonyms : definition.dynamic === true ? 'yes' : ''
    return [
      formatValue(name),
      formatType(definition),
      formatValue(definition.default),
      fourth,
      description(definition),
    ]
  })
  const columns = ['Name', 'Type', 'Default', isTopic ? 'Broker config' : 'Dynamic', 'Description']
  return markdownTable(columns, rows)
}

/** The table of the configs that take effect and are not essential, if there are any. */
function remainingConfigs(table: OptionTable): string[] {
  const names = sortedEntries(table)
    .filter(([, definition]) => optionSupport(definition) === 'honoured')
    .map(([name]) => name)
    .filter((name) => table !== brokerOptions || !ESSENTIAL_NAMES.includes(name))
  return names.length === 0 ? [] : [configTable(table, names)]
}

/** The configs that are accepted only for compatibility, grouped by the reason that they have no effect. */
function ignoredConfigs(title: string, table: OptionTable): string[] {
  const namesByReason = new Map<string, string[]>()
  for (const [name, { ignoredReason }] of sortedEntries(table))
    if (ignoredReason !== undefined)
      namesByReason.set(ignoredReason, [...(namesByReason.get(ignoredReason) ?? []), name])
  const rows = [...namesByReason].map(([reason, names]) => [
    `${reason[0]!.toUpperCase()}${reason.slice(1)}.`,
    names.map(formatValue).join(', '),
  ])
  return [`### ${title} that have no effect`, markdownTable(['Reason', 'Configs'], rows)]
}

assert(ESSENTIAL_NAMES.length <= ESSENTIAL_COUNT_MAX, `list at most ${ESSENTIAL_COUNT_MAX} essential options`)
assert(new Set(ESSENTIAL_NAMES).size === ESSENTIAL_NAMES.length, 'list each essential option once')

writePage('docs/reference/configuration.md', [
  '# Configuration reference',
  '<!-- Generated by scripts/generate-configuration-doc.ts from src/broker/options. Run `npm run generate` to update. -->',
  'Set broker configs at startup with `--set name=value`, or in a properties file (`--config FILE`) with the syntax\n' +
    "of Kafka's server.properties. You can change dynamic configs at runtime with `millrace config set`.",
  'Millrace accepts every Kafka 4.3 config name and reports it to clients as Kafka does. Some Kafka configs have\n' +
    'no effect, and are listed with the reason. Other settings of Kafka 3 and 4, such as those of ZooKeeper and of\n' +
    "Kafka's own plugins, are ignored with a warning. An unknown name stops the broker from starting.",
  '## Essential configs',
  `A local broker needs no configuration, and most deployments need only these ${ESSENTIAL_NAMES.length} configs.\n` +
    '[`millrace security init`](../operations/security.md) writes the security configs for you. The\n' +
    '[advanced](#advanced-broker-configs), [topic](#topic-configs) and [group](#group-configs) configs follow.',
  'Unless you set them, `millrace start` opens the Kafka, HTTP and peer listeners on\n' +
    '[localhost](../operations/running.md#start-a-broker), and stores its data in `./millrace-data`.',
  ...Object.entries(ESSENTIAL_OPTIONS).flatMap(([subject, names]) => [
    `### ${subject}`,
    configTable(brokerOptions, names),
  ]),
  ...SECTIONS.flatMap(([title, intro, table]) => [
    `## ${title}`,
    intro,
    ...remainingConfigs(table),
    ...ignoredConfigs(title, table),
  ]),
])
