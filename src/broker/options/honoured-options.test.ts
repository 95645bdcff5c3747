import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { packageRoot } from '../../../test/support/runtime/package-root.ts'
import { type OptionTable, optionSupport } from '../../base/options.ts'
import { brokerOptions } from './broker-option-table.ts'
import { BrokerOptions } from './broker-options.ts'
import { DEAD_LETTER_TOPIC_CONFIG } from './dead-letter-options.ts'
import { groupOptions } from './group-options.ts'
import { brokerOptionsFor } from './group-settings.ts'
import { brokerSynonymNames, isTopicOption } from './resolved-option.ts'
import { SOURCE_CONFIG_NAMES } from './service-topic-configs.ts'
import { topicConfigOf } from './topic-config.ts'
import { topicOptions } from './topic-options.ts'

/** Matches the files that declare options. Excludes broker-options.ts, which reads options. */
const DECLARATIONS = /(?<!broker)-options\.ts$/

/** Concatenates all production source files that do not match `excluded`. */
function sourceWithout(excluded: RegExp): string {
  const files = ['src', 'bin'].flatMap((folder) =>
    readdirSync(join(packageRoot, folder), { recursive: true, encoding: 'utf8' }).map((name) =>
      join(packageRoot, folder, name),
    ),
  )
  return files
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts') && !excluded.test(path))
    .map((path) => readFileSync(path, 'utf8'))
    .join('\n')
}

function honoured(table: OptionTable): string[] {
  const names = Object.keys(table).filter((name) => optionSupport(table[name]!) === 'honoured')
  expect(names.length).toBeGreaterThan(10)
  return names
}

it('every supported broker option is read by production code', () => {
  const text = sourceWithout(DECLARATIONS)
  const unused = honoured(brokerOptions).filter((name) => !text.includes(`'${name}'`))
  const topicDefaults = honoured(topicOptions).filter(isTopicOption).flatMap(brokerSynonymNames)
  const forGroups = honoured(groupOptions).flatMap((name) => Object.values(brokerOptionsFor(name)))
  expect(unused.filter((name) => ![...topicDefaults, ...forGroups].includes(name))).toEqual([])
})

it('every supported topic option is mapped into TopicConfig', () => {
  const text = readFileSync(join(packageRoot, 'src/broker/options/topic-config.ts'), 'utf8')
  const readFromMetadata = [...SOURCE_CONFIG_NAMES, DEAD_LETTER_TOPIC_CONFIG, 'remote.log.delete.on.disable']
  const withoutField = honoured(topicOptions)
    .filter(isTopicOption)
    .filter((name) => topicOptions[name].field === undefined && !readFromMetadata.includes(name))
  expect(withoutField.filter((name) => !text.includes(`value('${name}')`))).toEqual([])
})

it('every TopicConfig field is used outside the options folder', () => {
  const text = sourceWithout(/broker\/options\//)
  const fields = Object.keys(topicConfigOf(new Map(), BrokerOptions.from({})))
  expect(fields.filter((field) => !new RegExp(`\\b${field}\\b`).test(text))).toEqual([])
})
