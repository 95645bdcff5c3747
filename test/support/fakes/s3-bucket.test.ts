import { expect, it } from 'vitest'
import { ImitatedS3Server } from './imitated-s3-server.ts'
import { S3Bucket } from './s3-bucket.ts'
import { S3_HABITS } from './s3-habits.ts'

const send = (bucket: S3Bucket, method: string, key: string, headers = {}, query = '') =>
  bucket.apply({ method, key, headers, query: new URLSearchParams(query), body: Buffer.from('123456789') })

it.each([
  ['amazonObjectLock', [412, 412, 200, 200]],
  ['google', [200, 200, 200, 200]],
  ['ceph', [412, 412, 412, 200]],
  ['backblaze', [501, 501, 501, 501]],
  ['swift', [412, 501, 501, 501]],
] as const)('applies conditions as the profile %s states', (name, statuses) => {
  const bucket = new S3Bucket(S3_HABITS[name])
  const put = (headers = {}) =>
    send(bucket, 'PUT', 'a', { ...headers, 'x-amz-checksum-crc32c': '4waSgw==' })[0]
  put()
  const etag = () => bucket.objects.get('a')!.etag
  expect([
    put({ 'if-none-match': '*' }),
    put({ 'if-match': '"other"' }),
    put({ 'if-match': etag() }),
    put({ 'if-match': etag().slice(1, -1) }),
  ]).toEqual(statuses)
})

it.each([
  ['content-md5', 'JfnnlDI7RTiF9RgfG2JNCw=='],
  ['x-amz-checksum-crc32', 'y/Q5Jg=='],
  ['x-amz-checksum-crc32c', '4waSgw=='],
])('verifies %s, and requires a checksum with Object Lock', (name, value) => {
  const bucket = new S3Bucket(S3_HABITS.amazonObjectLock)
  const attempts = [{}, { [name]: 'AAAAAA==' }, { [name]: value }]
  expect(attempts.map((headers) => send(bucket, 'PUT', 'a', headers)[0])).toEqual([400, 400, 200])
})

it('lists each key of a directory bucket once, in unsorted pages', () => {
  const bucket = new S3Bucket(S3_HABITS.amazonExpress)
  for (const key of 'abcde') send(bucket, 'PUT', key)
  const pages: string[] = []
  for (let token: string | undefined = ''; token !== undefined; ) {
    const page: string = send(bucket, 'GET', '', {}, `continuation-token=${token}`)[1].toString()
    pages.push(page.match(/(?<=<Key>)\w/g)!.join(''))
    token = /<NextContinuationToken>(\w+)/.exec(page)?.[1]
  }
  expect(pages).toEqual(['ac', 'db', 'e'])
})

it('applies a write whose response it loses, once for each kind of write', async () => {
  const server = await ImitatedS3Server.start({ losesResponses: true })
  const put = (key: string) => fetch(`${server.endpoint}/bucket/${key}`, { method: 'PUT', body: 'x' })
  await expect(put('packs/1')).rejects.toThrow()
  expect((await put('packs/2')).status).toBe(200)
  expect(server.bucket.keys()).toEqual(['packs/1', 'packs/2'])
})
