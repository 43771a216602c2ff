// Redis OM, with documents and with hashes, against the port given. Fails by throwing.
import assert from "node:assert/strict";
import { EntityId, Repository, Schema } from "redis-om";
import { createClient } from "redis4";

const client = await createClient({ url: `redis://127.0.0.1:${process.argv[2]}` }).connect();
const FIELDS = {
  artist: { type: "string" },
  title: { type: "text", sortable: true },
  year: { type: "number", sortable: true },
  genres: { type: "string[]" },
  live: { type: "boolean" },
  added: { type: "date", sortable: true },
  studio: { type: "point" },
};
const album = (artist, title, year, genres, live, longitude, latitude) => ({
  artist, title, year, genres, live,
  added: new Date(Date.UTC(year, 0, 1)),
  studio: { longitude, latitude },
});
const ALBUMS = [
  album("Ann & the Co-op", "Running Waters", 1984, ["rock", "hip hop"], false, 13.4, 52.5),
  album("Ann & the Co-op", "Blue Rivers Run", 1991, ["rock"], true, 13.5, 52.5),
  album("Björn", "Quiet Blue Evening", 2003, ["jazz"], false, 2.35, 48.85),
];

for (const dataStructure of ["JSON", "HASH"]) {
  const repositoryOf = (fields) =>
    new Repository(new Schema(`album${dataStructure}`, fields, { dataStructure }), client);
  const albums = repositoryOf(FIELDS);
  await albums.dropIndex();  // There is none yet, which it learns from the error's text.
  await albums.createIndex();
  await albums.createIndex();
  const ids = [];
  for (const one of ALBUMS) ids.push((await albums.save(one))[EntityId]);
  assert.deepEqual(Object.fromEntries(Object.entries(await albums.fetch(ids[0]))), ALBUMS[0]);

  const where = (field) => albums.search().where(field);
  const finds = async (search, years) =>
    assert.deepEqual((await search.sortAscending("year").return.all()).map((a) => a.year), years,
      search.query);
  await finds(where("artist").equals("ann & the co-op"), [1984, 1991]);
  await finds(where("artist").not.equals("Ann & the Co-op"), [2003]);
  await finds(where("year").between(1990, 2003).and("live").false(), [2003]);
  await finds(where("year").lessThan(1991).or("live").true(), [1984, 1991]);
  await finds(where("genres").contains("hip hop"), [1984]);
  await finds(where("genres").containsOneOf("jazz", "hip hop"), [1984, 2003]);
  await finds(where("title").matches("runs"), [1984, 1991]);
  await finds(where("title").matches("eve*"), [2003]);
  await finds(where("title").matches("quiat", { fuzzyMatching: true }), [2003]);
  await finds(where("title").matchesExactly("blue rivers"), [1991]);
  await finds(where("added").after(new Date("1990-06-01")), [1991, 2003]);
  await finds(where("studio").inRadius((c) => c.origin(13.4, 52.5).radius(50).km), [1984, 1991]);
  await finds(albums.searchRaw("@artist:{Björn} @title:blue"), [2003]);
  assert.equal(await albums.search().return.count(), 3);
  assert.equal((await albums.search().return.max("year")).title, "Quiet Blue Evening");
  assert.deepEqual(await albums.search().sortDescending("title").return.pageOfIds(1, 2),
    [ids[2], ids[1]]);

  await albums.save(ids[0], { ...ALBUMS[0], year: 2020 });
  await albums.remove(ids[1]);
  await finds(albums.search(), [2003, 2020]);
  await albums.expire(ids[2], 0);
  await finds(albums.search(), [2020]);

  // With another schema it drops the index, and makes a new one of the keys that exist.
  const changed = repositoryOf({ ...FIELDS, artist: { type: "text" } });
  await changed.createIndex();
  await finds(changed.search().where("artist").matches("ann"), [2020]);
  await changed.dropIndex();
}

await client.quit();
console.log("redis_om.mjs: ok");
