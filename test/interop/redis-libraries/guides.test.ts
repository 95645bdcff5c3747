import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { expect, it, onTestFinished } from 'vitest'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { findRedisServer } from '../../support/clients/external-clients.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { startRedisServer } from '../../support/runtime/redis-server.ts'
import { LIMITERS } from './limiters.ts'
import { LOCKS } from './locks.ts'
import { PYTHON_PACKAGES } from './python-packages.ts'

const read = (path: string) => readFileSync(join(packageRoot, path), 'utf8')

/** Returns the cells of the table that follows a heading. */
function tableOf(page: string, heading: string): string[][] {
  const [table] = /(?:^\|.*\n)+/m.exec(read(`docs/guides/${page}.md`).split(`\n## ${heading}\n`)[1]!)!
  return table
    .trim()
    .split('\n')
    .slice(2)
    .map((row) =>
      row
        .split('|')
        .slice(1, -1)
        .map((cell) => cell.trim()),
    )
}

it('lists the libraries and versions that the tests run', () => {
  const listed = tableOf('redis-clients', 'Which libraries work').flatMap(([language, libraries]) =>
    Array.from(libraries!.matchAll(/`(\S+)` ([\d., and]+)/g)).flatMap(([, name, versions]) =>
      versions!.match(/\d+\.\d+/g)!.map((version) => `${language} ${name} ${version}`),
    ),
  )
  const { devDependencies } = JSON.parse(read('package.json')) as { devDependencies: Record<string, string> }
  const names = [...Object.keys(LIMITERS), ...Object.keys(LOCKS)].map((title) => title.split(' ')[0])
  const node = Object.entries(devDependencies)
    .map(([name, version]) => (version.startsWith('npm:') ? version.slice(4).split('@') : [name, version]))
    .filter(([name]) => names.includes(name))
    .map(([name, version]) => `Node.js ${name} ${version}`)
  const python = Object.values(PYTHON_PACKAGES)
    .flat()
    .map((pin) => `Python ${pin.replace('==', ' ')}`)
  const tested = [...node, ...python].map((library) => library.replace(/(\d+\.\d+)\S*$/, '$1'))
  expect(new Set(listed)).toEqual(new Set(tested))
})

it.skipIf(findRedisServer().missing)(
  'lists exactly the commands of Redis 7.0 that are missing',
  async ({ skip }) => {
    const server = await startRedisServer()
    onTestFinished(() => server.kill())
    const redis = new Redis(server.url)
    onTestFinished(() => redis.disconnect())
    skip(
      !(await redis.info('server')).includes('redis_version:7.0.'),
      'the installed redis-server is not 7.0',
    )
    const api = await AdminApi.start({
      services: [keyspaceService],
      settings: { 'resp.listener': '127.0.0.1:0' },
    })
    onTestFinished(() => api.stop())
    const namesOf = async (client: Redis) =>
      ((await client.call('COMMAND', 'LIST')) as string[]).map((name) => name.toUpperCase())
    const supported = await namesOf(api.redis())
    const missing = (await namesOf(redis)).filter((name) => !name.includes('|') && !supported.includes(name))
    const listed = tableOf('redis-compatibility', 'What is left out').flatMap(
      ([, names]) => names!.match(/[A-Z_-]+/g)!,
    )
    expect(listed.sort()).toEqual(missing.sort())
  },
)
