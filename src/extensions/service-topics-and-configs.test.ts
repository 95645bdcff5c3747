import { expect, it } from 'vitest'
import {
  RESOURCE_TYPES,
  SERVICE_HISTORY_TOPICS,
  SERVICE_TAGS,
  SOURCE_OPTIONS,
} from './service-topics-and-configs.ts'
import { SERVICE_MANIFESTS } from './services.ts'

const formats = SOURCE_OPTIONS.flatMap(({ records }) => records ?? [])

it.each([
  ['name', SERVICE_MANIFESTS.map(({ name }) => name)],
  ['history topic', SERVICE_HISTORY_TOPICS],
  ['topic config', SOURCE_OPTIONS.map(({ name }) => name)],
  ['ACL resource type', RESOURCE_TYPES],
  ['OpenAPI tag', SERVICE_TAGS.map(({ name }) => name)],
  ['record header', formats.flatMap(({ headers }) => headers ?? [])],
  ['rejection reason', ['no-key', 'timestamp', ...formats.flatMap(({ messages }) => Object.keys(messages))]],
])('no two services declare the same %s', (_, names) => {
  expect([...new Set(names)]).toEqual(names)
})
