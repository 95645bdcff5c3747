// From ../messages. Written by scripts/generate-codecs.ts: change the source and run `npm run generate`.

export * from './consumer-group-records.ts'
export * from './group-records.ts'
export * from './share-group-records.ts'
export * from './share-records.ts'
export * from './streams-group-records.ts'
export * from './transaction-records.ts'
