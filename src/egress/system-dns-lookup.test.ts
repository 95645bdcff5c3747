import { expect, it } from 'vitest'
import { createSystemDnsLookup, localAddresses } from './system-dns-lookup.ts'

/** Creates a resolver with fake system files and DNS records. A query for the name `broken` times out. */
function createResolver(
  files: Readonly<Record<string, string>>,
  records: Readonly<Record<string, readonly string[]>> = {},
) {
  const queries: string[] = []
  const lookUp = createSystemDnsLookup({
    read: async (path) => files[path] ?? Promise.reject(new Error('no such file')),
    query: async (name, family) => {
      if (family === 4) queries.push(name)
      if (name === 'broken') throw Object.assign(new Error('no answer'), { code: 'ETIMEOUT' })
      if (name.includes('..')) throw Object.assign(new Error('no name'), { code: 'EBADNAME' })
      const found = (records[name] ?? []).filter((address) => address.includes(':') === (family === 6))
      if (found.length === 0)
        throw Object.assign(new Error('none'), { code: found === records[name] ? 'ENODATA' : 'ENOTFOUND' })
      return found
    },
  })
  return { lookUp, queries }
}

it('resolves a name from /etc/hosts without a DNS query', async () => {
  const hosts =
    '127.0.0.1 localhost\n::1 ip6-localhost LocalHost # the same\n#10.0.0.1 other\n10.0.0.2\tother o.example\n'
  const { lookUp, queries } = createResolver({ '/etc/hosts': hosts })
  expect(await lookUp('localhost')).toEqual(['127.0.0.1', '::1'])
  expect(await lookUp('o.example.')).toEqual(['10.0.0.2'])
  expect(queries).toEqual([])
})

it('resolves other names to all their A and AAAA records', async () => {
  const { lookUp } = createResolver({}, { 'a.example': ['8.8.8.8', '2a00::1'], 'b.example': ['8.8.4.4'] })
  expect(await lookUp('a.example')).toEqual(['8.8.8.8', '2a00::1'])
  expect(await lookUp('b.example')).toEqual(['8.8.4.4'])
  expect(await lookUp('c.example')).toEqual([])
  await expect(lookUp('broken')).rejects.toThrow('no answer')
})

it('tries the search domains if a name does not resolve', async () => {
  const settings = 'nameserver 10.0.0.10\nsearch shop.svc.cluster.local svc.cluster.local\noptions ndots:5\n'
  const records = { 'hooks.shop.svc.cluster.local': ['10.0.0.7'] }
  const { lookUp, queries } = createResolver({ '/etc/resolv.conf': settings }, records)
  expect(await lookUp('hooks.shop')).toEqual(['10.0.0.7'])
  expect(queries).toEqual(['hooks.shop', 'hooks.shop.shop.svc.cluster.local', 'hooks.shop.svc.cluster.local'])
  expect(await lookUp('hooks.shop.')).toEqual([])
})

it('lists loopback among the local addresses', () => {
  expect(localAddresses()).toContain('127.0.0.1')
})

it('returns no addresses for an invalid name', async () => {
  expect(await createResolver({}).lookUp('a..b')).toEqual([])
})
