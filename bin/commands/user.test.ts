import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { MemoryBroker } from '../../test/support/memory-broker.ts'
import { jsonOf, sayTo } from '../../test/support/say.ts'
import { startSecureBroker } from '../../test/support/secure-broker.ts'
import { testDirectory } from '../../test/support/test-directory.ts'

describe('millrace user', () => {
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await MemoryBroker.start()
  })
  afterAll(() => broker.stop())
  const say = (words: string, input: readonly string[] = [], isTyped = false) =>
    sayTo(broker.port, `user ${words}`, { input, isTyped })

  it('adds users, lists them, changes their passwords and deletes them', async () => {
    expect((await say('list')).notes).toEqual(['no users'])
    const added = await say('add bob', ['sec', 'ret\nmore'])
    expect([added.exitCode, added.notes]).toEqual([0, ['added user bob']])
    await say('add alice', ['secret'])
    expect((await say('list')).lines).toEqual([
      'USER   MECHANISMS',
      'alice  SCRAM-SHA-256, SCRAM-SHA-512',
      'bob    SCRAM-SHA-256, SCRAM-SHA-512',
    ])
    expect((await say('passwd bob', ['other'])).notes).toEqual(['changed the password of user bob'])
    expect((await say('delete alice bob')).notes).toEqual(['deleted user alice', 'deleted user bob'])
    expect((await say('list --json')).lines).toEqual([])
  })

  it('asks twice for a password that is typed, and takes no other for the same', async () => {
    const wrong = await say('add carol', ['one', 'two'], true)
    expect([wrong.exitCode, wrong.notes]).toEqual([
      2,
      ['Password: ', 'Confirm password: ', 'error: the passwords do not match; nothing was changed'],
    ])
    expect((await say('add carol --json', ['one', 'one'], true)).lines).toEqual([
      '{"user":"carol","added":true}',
    ])
    const iterations = { 'SCRAM-SHA-256': 4096, 'SCRAM-SHA-512': 4096 }
    expect(jsonOf(await say('list --json'))).toEqual([{ user: 'carol', iterations }])
    await say('delete carol')
  })

  it('takes a password from a file', async () => {
    const directory = testDirectory()
    writeFileSync(`${directory}/password`, 'secret\n')
    expect((await say(`add dave --password-file ${directory}/password`)).exitCode).toBe(0)
    const missing = await say(`passwd dave --password-file ${directory}/none`)
    expect([missing.exitCode, missing.notes.join()]).toEqual([
      2,
      expect.stringContaining('cannot read the password file: ENOENT'),
    ])
    await say('delete dave')
  })

  it('says what is wrong', async () => {
    await say('add erin', ['secret'])
    expect((await say('add erin', ['x'])).notes).toEqual([
      "error: user erin already exists; use 'millrace user passwd' to change the password",
    ])
    const unknown = await say('passwd eric', ['x'])
    expect(unknown.exitCode).toBe(3)
    expect(unknown.notes.join()).toContain('did you mean erin?')
    expect((await say('delete nobody erin')).exitCode).toBe(3)
    expect((await say('add frank', ['\n'])).notes).toEqual(['error: the password must not be empty'])
    expect((await say('list')).notes).toEqual(['no users'])
  })
})

describe('millrace user --files', () => {
  const security = join(testDirectory(), 'security')
  let broker: MemoryBroker
  beforeAll(async () => {
    broker = await startSecureBroker(security)
  })
  afterAll(() => broker.stop())
  const sayAs = (config: string, words: string) => sayTo(broker.port, `${words} --command-config ${config}`)
  const admin = (words: string) => sayAs(join(security, 'client.properties'), words)

  it('writes all that the clients of a new user need, and that nobody else reads', async () => {
    const directory = join(testDirectory(), 'bob')
    const added = await admin(`user add bob --files ${directory}`)
    expect([added.exitCode, added.notes]).toEqual([0, ['added user bob']])
    const names = ['ca.pem', 'client.properties', 'curl.conf', 'kafkajs.mjs', 'kcat.conf', 'redis-cli.sh']
    expect(added.lines.sort()).toEqual(names.map((name) => join(directory, name)))
    expect(readdirSync(directory).sort()).toEqual(['.gitignore', ...names])
    for (const path of added.lines) expect(statSync(path).mode & 0o777).toBe(0o600)
    expect(readFileSync(join(directory, 'ca.pem'))).toEqual(readFileSync(join(security, 'ca.pem')))
    const asBob = await sayAs(join(directory, 'client.properties'), 'user list')
    expect(asBob.notes.join()).toContain('CLUSTER_AUTHORIZATION_FAILED')
  })

  it("copies http.url from the administrator's settings", async () => {
    const [config, directory] = [join(testDirectory(), 'admin.properties'), join(testDirectory(), 'gina')]
    const line = 'http.url=https://broker.example:8443'
    writeFileSync(config, `${readFileSync(join(security, 'client.properties'), 'utf8')}${line}\n`)
    await sayAs(config, `user add gina --files ${directory}`)
    expect(readFileSync(join(directory, 'client.properties'), 'utf8').split('\n')).toContain(line)
  })

  it('reports a missing ACL as denied access, not as a missing topic', async () => {
    const directory = join(testDirectory(), 'frank')
    await admin(`user add frank --files ${directory}`)
    const config = join(directory, 'client.properties')
    const { notes } = await sayTo(broker.port, `produce jobs --command-config ${config}`, { input: ['x\n'] })
    expect(notes.at(-1)).toContain('cannot access topic jobs: the user is not authorized')
  })

  it('writes nothing over, and then changes nobody', async () => {
    const directory = testDirectory()
    writeFileSync(join(directory, 'kcat.conf'), 'mine')
    const refused = await admin(`user add carol --files ${directory}`)
    expect([refused.exitCode, refused.notes.join()]).toEqual([
      1,
      expect.stringContaining('kcat.conf already exists and will not be overwritten'),
    ])
    expect(readdirSync(directory)).toEqual(['kcat.conf'])
    expect((await admin('user list')).out).not.toContain('carol')
  })

  it('goes with a new password too', async () => {
    const [first, second] = [join(testDirectory(), 'dave'), join(testDirectory(), 'dave')]
    await admin(`user add dave --files ${first}`)
    const changed = await admin(`user passwd dave --files ${second} --json`)
    expect(jsonOf(changed)).toEqual([{ user: 'dave', changed: true, files: expect.any(Array) }])
    expect((await sayAs(join(first, 'client.properties'), 'topic list')).notes.join()).toContain(
      'cannot authenticate as dave',
    )
    expect((await sayAs(join(second, 'client.properties'), 'topic list')).exitCode).toBe(0)
  })

  it.each([
    ['user add erin --files DIR --password-file p', 'cannot be used with option'],
    ["user add 'er in' --files DIR", 'a name can contain only letters'],
  ])('%s is refused', async (words, text) => {
    const directory = join(testDirectory(), 'none')
    const refused = await admin(words.replaceAll('DIR', directory))
    expect(refused.exitCode).toBe(2)
    expect(refused.notes.join()).toContain(text)
    expect(existsSync(directory)).toBe(false)
  })

  it('is refused where clients do not log in over TLS', async () => {
    const open = await MemoryBroker.start()
    try {
      const refused = await sayTo(open.port, `user add erin --files ${join(testDirectory(), 'erin')}`)
      expect([refused.exitCode, refused.notes.join()]).toEqual([
        2,
        expect.stringContaining('--files requires a --command-config file with security.protocol=SASL_SSL'),
      ])
    } finally {
      await open.stop()
    }
  })
})
