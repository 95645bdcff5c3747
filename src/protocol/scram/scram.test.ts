import { describe, expect, it } from 'vitest'
import { ScramClient, ScramError, ScramPassword } from './client.ts'
import { deriveScramKeys, isClientProofValid, saltPassword, serverSignature } from './keys.ts'
import { createClientFirst, formatServerFirst, parseClientFinal, parseClientFirst } from './messages.ts'

/** The example SCRAM-SHA-256 exchange of RFC 7677, section 3. */
const RFC = {
  nonce: 'rOprNGfwEbeRWgbNEkqO',
  clientFirst: 'n,,n=user,r=rOprNGfwEbeRWgbNEkqO',
  serverFirst: 'r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096',
  clientFinal:
    'c=biws,r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=',
  serverFinal: 'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=',
}

function createClient(nonce = RFC.nonce, password = 'pencil'): ScramClient {
  return new ScramClient({ user: 'user', password: new ScramPassword('SCRAM-SHA-256', password), nonce })
}

describe('ScramClient', () => {
  it('reproduces the example exchange of RFC 7677', async () => {
    const client = createClient()
    expect(client.firstMessage.toString()).toBe(RFC.clientFirst)
    expect((await client.respond(Buffer.from(RFC.serverFirst))).toString()).toBe(RFC.clientFinal)
    expect(() => client.verifyServerFinal(Buffer.from(RFC.serverFinal))).not.toThrow()
  })

  it('rejects an invalid server signature', async () => {
    const client = createClient()
    expect(() => client.verifyServerFinal(Buffer.from(RFC.serverFinal))).toThrow(ScramError)
    await client.respond(Buffer.from(RFC.serverFirst))
    const invalidMessages = [
      'v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95H4=',
      'v=6rri',
      'e=other-error',
      '',
      'v=',
    ]
    for (const message of invalidMessages)
      expect(() => client.verifyServerFinal(Buffer.from(message)), message).toThrow(ScramError)
  })

  it('rejects a mismatched nonce, an out-of-range iteration count and malformed messages', async () => {
    const valid = 'r=rOprNGfwEbeRWgbNEkqO1,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096'
    const invalidMessages = [
      valid.replace('O1', 'P1'),
      valid.replace('O1', 'O'),
      valid.replace('4096', '4095'),
      valid.replace('4096', '65537'),
      valid.replace(',i=4096', ''),
      '',
    ]
    for (const message of invalidMessages)
      await expect(createClient().respond(Buffer.from(message)), message).rejects.toThrow(ScramError)
  })

  it('does not queue unlimited work for servers that each send another salt', async () => {
    const password = new ScramPassword('SCRAM-SHA-256', 'pencil')
    const salted = (salt: number) => password.salted(Buffer.from([salt]), 4096)
    const results = await Promise.allSettled(Array.from({ length: 20 }, (_, salt) => salted(salt)))
    expect(results.filter(({ status }) => status === 'fulfilled')).toHaveLength(8)
    await expect(salted(19)).resolves.toHaveLength(32)
  })

  it('caches the salted password for the same salt and iteration count', async () => {
    const password = new ScramPassword('SCRAM-SHA-512', 'pencil')
    const salt = Buffer.from('salt')
    const salted = password.salted(salt, 4096)
    expect(password.salted(Buffer.from('salt'), 4096)).toBe(salted)
    expect(password.salted(salt, 4097)).not.toBe(salted)
    expect(await salted).toEqual(await saltPassword('SCRAM-SHA-512', 'pencil', salt, 4096))
  })
})

describe('SCRAM server keys', () => {
  it('verify the client proof and produce the server signature', async () => {
    const salt = Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64')
    const salted = await saltPassword('SCRAM-SHA-256', 'pencil', salt, 4096)
    const { storedKey, serverKey } = deriveScramKeys('SCRAM-SHA-256', salted, salt, 4096)
    const final = parseClientFinal(Buffer.from(RFC.clientFinal))!
    const authMessage = `${RFC.clientFirst.slice(3)},${RFC.serverFirst},${final.withoutProof}`
    expect(isClientProofValid('SCRAM-SHA-256', storedKey, authMessage, final.proof)).toBe(true)
    expect(isClientProofValid('SCRAM-SHA-256', storedKey, `${authMessage}x`, final.proof)).toBe(false)
    expect(isClientProofValid('SCRAM-SHA-256', storedKey, authMessage, final.proof.subarray(1))).toBe(false)
    const signature = serverSignature('SCRAM-SHA-256', serverKey, authMessage)
    expect(`v=${signature.toString('base64')}`).toBe(RFC.serverFinal)
  })
})

describe('client-first-message', () => {
  it('escapes commas and equals signs in the user name', () => {
    const { header, bare } = createClientFirst('CN=a,O=b=2C', 'abc', true)
    expect(header + bare).toBe('n,,n=CN=3Da=2CO=3Db=3D2C,r=abc,tokenauth=true')
    expect(parseClientFirst(Buffer.from(header + bare))).toEqual(
      createClientFirst('CN=a,O=b=2C', 'abc', true),
    )
  })

  it('may contain an authorization ID and extensions', () => {
    expect(parseClientFirst(Buffer.from('n,a=al=2Cice,m=x,n=bob,r=abc,foo=bar,Tokenauth=true'))).toEqual({
      header: 'n,a=al=2Cice,',
      authorizationId: 'al,ice',
      bare: 'm=x,n=bob,r=abc,foo=bar,Tokenauth=true',
      user: 'bob',
      nonce: 'abc',
      isToken: true,
    })
  })

  it('is rejected if it uses channel binding or has a missing or malformed name or nonce', () => {
    const invalidMessages = [
      'y,,n=a,r=b',
      'p=tls-unique,,n=a,r=b',
      'n,,n=a',
      'n,,n=,r=b',
      'n,,n=a=b,r=b',
      'n,,n=a=2c,r=b',
      'n,,n=a,r=b c',
      'n,,n=a,r=b,',
      'n,,n=a,r=b\n',
      `n,,n=${'a'.repeat(20_000)},r=b`,
      '',
    ]
    for (const message of invalidMessages) expect(parseClientFirst(Buffer.from(message)), message).toBeNull()
  })
})

describe('server-first-message', () => {
  it('matches the example of RFC 7677', () => {
    const salt = Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64')
    const nonce = 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0'
    expect(formatServerFirst({ nonce, salt, iterations: 4096 })).toBe(RFC.serverFirst)
  })
})
