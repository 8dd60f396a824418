// A client for Client.cs, with one of the drivers for Node.js: node client.js DRIVER
const { Readable } = require('stream')
const { pipeline } = require('stream/promises')

const driver = process.argv[2]
const NODE = "SELECT current_setting('pgraft.node_id') AS node"
const COPY = 'COPY loaded FROM STDIN'
const rows = () => Readable.from(Array.from({ length: 20000 }, (_, n) => `${n}\t${'x'.repeat(1000)}\n`))

const drivers = {
  'postgres.js': {
    open: async string => (await import(require.resolve('postgres'))).default(string),
    node: async sql => (await sql.unsafe(NODE))[0].node,
    copy: async sql => {
      await sql.begin(async sql => pipeline(rows(), await sql.unsafe(COPY).writable()))
      return 'copied'
    },
    write: async sql => {
      let count = 0
      for (let goesOn = true; goesOn; count++) {
        goesOn = (await sql`SELECT write(${driver})`)[0].write
      }
      return count
    },
  },
  'node-postgres': {
    open: async string => {
      const db = new (require('pg').Client)({ connectionString: string })
      db.on('error', () => {}) // The query fails too.
      await db.connect()
      return db
    },
    node: async db => (await db.query(NODE)).rows[0].node,
    copy: async db => {
      await pipeline(rows(), db.query(require('pg-copy-streams').from(COPY)))
      return 'copied'
    },
    write: async (db, order) => {
      const query = { name: order === 'write-prepared' ? 'write' : undefined, text: 'SELECT write($1)', values: [driver] }
      let count = 0
      for (let goesOn = true; goesOn; count++) {
        await db.query('BEGIN')
        goesOn = (await db.query(query)).rows[0].write
        await require('timers/promises').setTimeout(20)
        await db.query('COMMIT')
      }
      return count
    },
  },
}

async function run(order, string) {
  const db = await drivers[driver].open(string)
  try {
    return await drivers[driver][order.split('-')[0]](db, order)
  } finally {
    await db.end()
  }
}

(async () => {
  for await (const line of require('readline').createInterface({ input: process.stdin })) {
    console.log(`${await run(...line.split(' ')).catch(error => `error: ${error.message}`)}`)
  }
})()
