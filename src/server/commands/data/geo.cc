// Geo commands: places as sorted sets of members whose scores are geohashes.
#include <algorithm>
#include <charconv>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "resp/long_double.h"
#include "server/commands/data/zsets.h"
#include "server/commands/families.h"
#include "store/types/geohash.h"

namespace holdfast {
namespace {

constexpr size_t kMaxDigits = 320;  // of a double in full

// Longitude and latitude at two arguments. False when an error was replied.
bool geo_point_argument(CommandContext& c, size_t i, GeoPoint* point) {
  if (!c.real(i, &point->longitude) || !c.real(i + 1, &point->latitude)) return false;
  if (geo_valid(*point)) return true;
  return refuse(c, "ERR invalid longitude,latitude pair " + std::to_string(point->longitude) + "," +
                       std::to_string(point->latitude));
}

bool geo_unit_argument(CommandContext& c, size_t i, double* meters) {
  return choice_argument(c, i, {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}}, meters,
                         "ERR unsupported unit provided. please use M, KM, FT, MI");
}

void reply_geo_distance(CommandContext& c, double distance) {
  char text[kMaxDigits];
  char* end = std::to_chars(text, std::end(text), distance, std::chars_format::fixed, 4).ptr;
  c.reply.bulk({text, end});
}

void reply_geo_point(CommandContext& c, const GeoPoint& point) {
  c.reply.array(2);
  c.reply.real_text(format_long_double(point.longitude));
  c.reply.real_text(format_long_double(point.latitude));
}

// GEOADD is ZADD with scores that are computed; what it replies and checks is ZADD's.
void geoadd_command(CommandContext& c) {
  bool nx = false;
  bool xx = false;
  size_t i = 2;
  for (; i < c.argc(); ++i) {
    if (c.is(i, "nx")) {
      nx = true;
    } else if (c.is(i, "xx")) {
      xx = true;
    } else if (!c.is(i, "ch")) {
      break;
    }
  }
  if ((c.argc() - i) % 3 != 0 || (nx && xx)) return c.fail();
  std::vector<ZsetItem> items;
  items.reserve((c.argc() - i) / 3);
  for (size_t at = i; at < c.argc(); at += 3) {
    GeoPoint point;
    if (!geo_point_argument(c, at, &point)) return;
    items.push_back({c.args[at + 2], static_cast<double>(geo_encode(point))});
  }
  zadd_items(c, items);
}

void geodist_command(CommandContext& c) {
  double unit = 1;
  if (c.argc() == 5 && !geo_unit_argument(c, 4, &unit)) return;
  if (c.argc() > 5) return c.fail();
  const Lookup zset = find_to_read(c, 1, ObjectType::kZset);
  if (zset.answered) return;
  double from, to;
  if (!find_score(zset, c.args[2], &from) || !find_score(zset, c.args[3], &to)) {
    return c.reply.null();
  }
  reply_geo_distance(c, geo_distance(geo_decode(from), geo_decode(to)) / unit);
}

// For each member named: shows where it is, or what there is instead.
template <typename Show, typename None>
void show_members(CommandContext& c, Show show, None none) {
  const Lookup zset = find_to_read(c, 1, ObjectType::kZset);
  if (zset.answered) return;
  c.reply.array(c.argc() - 2);
  for (size_t i = 2; i < c.argc(); ++i) {
    double score;
    if (find_score(zset, c.args[i], &score)) {
      show(geo_decode(score));
    } else {
      none();
    }
  }
}

void geohash_command(CommandContext& c) {
  show_members(
      c,
      [&c](const GeoPoint& point) {
        const auto letters = geo_letters(point);
        c.reply.bulk({letters.data(), letters.size()});
      },
      [&c] { c.reply.null(); });
}

void geopos_command(CommandContext& c) {
  show_members(
      c, [&c](const GeoPoint& point) { reply_geo_point(c, point); },
      [&c] { c.reply.null_array(); });
}

// --- GEOSEARCH, and the GEORADIUS commands before it ---
//
// These find the members in a circle, a box or a polygon. The hashes of near places are near each
// other, so a few ranges of scores are looked at.

enum class Order : uint8_t { kNone, kNearest, kFarthest };

struct SearchCall {
  // What the command is.
  bool by_options = false;       // GEOSEARCH: center and shape are options
  bool by_member = false;        // GEORADIUSBYMEMBER
  bool may_store = false;        // STORE and STOREDIST are options
  bool stores_to_first = false;  // GEOSEARCHSTORE

  // What was asked for.
  GeoShape shape;
  bool has_center_member = false;
  bool has_center_point = false;
  bool has_radius = false;
  bool with_distance = false;
  bool with_hash = false;
  bool with_point = false;
  bool any = false;
  Order order = Order::kNone;
  uint64_t count = 0;   // 0: all
  size_t store_at = 0;  // the argument with the key; 0: none
  bool store_distance = false;

  size_t source_at() const { return stores_to_first ? 2 : 1; }
};

struct Found {
  std::string member;
  double score;
  double distance;  // meters
  GeoPoint point;
  size_t place;  // among what was found
};

// radius and unit
bool take_radius(CommandContext& c, size_t i, GeoShape* shape) {
  if (!c.real(i, &shape->radius, "ERR need numeric radius")) return false;
  if (shape->radius < 0) return refuse(c, "ERR radius cannot be negative");
  return geo_unit_argument(c, i + 1, &shape->unit);
}

// width, height and unit
bool take_box(CommandContext& c, size_t i, GeoShape* shape) {
  if (!c.real(i, &shape->width, "ERR need numeric width")) return false;
  if (!c.real(i + 1, &shape->height, "ERR need numeric height")) return false;
  if (shape->width < 0 || shape->height < 0) {
    return refuse(c, "ERR height or width cannot be negative");
  }
  shape->is_box = true;
  return geo_unit_argument(c, i + 2, &shape->unit);
}

// How many corners, and each: `*i` becomes the last argument.
bool take_polygon(CommandContext& c, size_t* i, GeoShape* shape) {
  int64_t corners;
  if (!c.integer(*i, &corners, "ERR invalid number of vertices")) return false;
  if (corners < 3 || static_cast<uint64_t>(corners) > (c.argc() - *i - 1) / 2) {
    return refuse(c, "ERR GEOSEARCH BYPOLYGON must have at least 3 vertices");
  }
  shape->polygon.resize(static_cast<size_t>(corners));
  for (GeoPoint& corner : shape->polygon) {
    if (!geo_point_argument(c, *i + 1, &corner)) return false;
    *i += 2;
  }
  shape->center = geo_middle(shape->polygon);
  return true;
}

bool take_member(CommandContext& c, size_t i, const Object& source, GeoPoint* center) {
  double score;
  if (!Zset(source.collection()).score(c.args[i], &score)) {
    return refuse(c, "ERR could not decode requested zset member");
  }
  *center = geo_decode(score);
  return true;
}

// An option that is one word; false when it is another.
bool take_word(const CommandContext& c, size_t i, SearchCall* call) {
  if (c.is(i, "withdist")) {
    call->with_distance = true;
  } else if (c.is(i, "withhash")) {
    call->with_hash = true;
  } else if (c.is(i, "withcoord")) {
    call->with_point = true;
  } else if (c.is(i, "any")) {
    call->any = true;
  } else if (c.is(i, "asc")) {
    call->order = Order::kNearest;
  } else if (c.is(i, "desc")) {
    call->order = Order::kFarthest;
  } else if (call->stores_to_first && c.is(i, "storedist")) {
    call->store_distance = true;
  } else {
    return false;
  }
  return true;
}

// GEOSEARCH's center or shape at `*i`, which is moved on. `*taken`: whether it was one of them.
bool take_where(CommandContext& c, size_t* i, const Object* source, SearchCall* call, bool* taken) {
  const size_t behind = c.argc() - *i - 1;
  *taken = call->shape.polygon.empty();
  if (!*taken) return true;  // A polygon says where it is.
  if (behind >= 1 && !call->has_center_point && c.is(*i, "frommember")) {
    call->has_center_member = true;
    ++*i;
    return source == nullptr || take_member(c, *i, *source, &call->shape.center);
  }
  if (behind >= 2 && !call->has_center_member && c.is(*i, "fromlonlat")) {
    call->has_center_point = true;
    *i += 2;
    return geo_point_argument(c, *i - 1, &call->shape.center);
  }
  if (behind >= 2 && !call->shape.is_box && c.is(*i, "byradius")) {
    call->has_radius = true;
    *i += 2;
    return take_radius(c, *i - 1, &call->shape);
  }
  if (behind >= 3 && !call->has_radius && c.is(*i, "bybox")) {
    *i += 3;
    return take_box(c, *i - 2, &call->shape);
  }
  const bool placed = call->has_center_member || call->has_center_point;
  if (behind >= 2 && !placed && !call->has_radius && !call->shape.is_box && c.is(*i, "bypolygon")) {
    return take_polygon(c, &++*i, &call->shape);
  }
  *taken = false;
  return true;
}

// Where GEORADIUS's fixed arguments say; gives the first option, 0 after an error.
size_t take_fixed(CommandContext& c, const Object* source, SearchCall* call) {
  if (call->by_options) return call->source_at() + 1;
  if (call->by_member) {
    // Without a source only the options matter.
    const bool ok = source == nullptr || (take_member(c, 2, *source, &call->shape.center) &&
                                          take_radius(c, 3, &call->shape));
    return ok ? 5 : 0;
  }
  return geo_point_argument(c, 2, &call->shape.center) && take_radius(c, 4, &call->shape) ? 6 : 0;
}

bool take_geo_options(CommandContext& c, size_t i, const Object* source, SearchCall* call) {
  for (; i < c.argc(); ++i) {
    const bool more = i + 1 < c.argc();
    if (take_word(c, i, call)) continue;
    if (more && c.is(i, "count")) {
      if (!integer_within(c, ++i, 1, INT64_MAX, "ERR COUNT must be > 0", &call->count))
        return false;
    } else if (more && call->may_store && (c.is(i, "store") || c.is(i, "storedist"))) {
      call->store_distance = c.is(i, "storedist");
      ++i;
    } else {
      bool taken = false;
      if (call->by_options && !take_where(c, &i, source, call, &taken)) return false;
      if (!taken) return refuse(c);
    }
  }
  if (call->may_store) call->store_at = find_key_option(c.command.spec, c.args).index;
  return true;
}

bool check_geo_options(CommandContext& c, const SearchCall& call) {
  const std::string name(c.args[0]);
  const bool by_center = call.by_options && call.shape.polygon.empty();
  if (call.store_at != 0 && (call.with_distance || call.with_hash || call.with_point)) {
    const std::string who = call.stores_to_first ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS";
    c.fail("ERR " + who + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options");
  } else if (by_center && !call.has_center_member && !call.has_center_point) {
    c.fail("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name);
  } else if (by_center && !call.has_radius && !call.shape.is_box) {
    c.fail("ERR exactly one of BYRADIUS and BYBOX can be specified for " + name);
  } else if (call.any && call.count == 0) {
    c.fail("ERR the ANY argument requires COUNT argument");
  } else {
    return true;
  }
  return false;
}

// Members inside of the shape, in the order of the ranges; with ANY no more than were asked for.
std::vector<Found> search(const Zset& zset, const SearchCall& call) {
  std::vector<Found> found;
  for (const GeoHashRange& range : geo_ranges(call.shape)) {
    const ScoreRange scores{static_cast<double>(range.first), static_cast<double>(range.end), false,
                            true};
    const RankRange ranks = zset.within(scores);
    Zset::Cursor cursor = zset.at(ranks.first);
    for (uint64_t left = ranks.size(); left > 0; --left, cursor.next()) {
      const ZsetItem item = cursor.item();
      const GeoPoint point = geo_decode(item.score);
      double distance;
      if (!call.shape.contains(point, &distance)) continue;
      found.push_back({std::string(item.member), item.score, distance, point, found.size()});
      if (call.any && found.size() >= call.count) return found;
    }
  }
  return found;
}

// Sorts as asked for and leaves no more than were asked for.
void choose(const SearchCall& call, std::vector<Found>* found) {
  Order order = call.order;
  if (call.count != 0 && order == Order::kNone && !call.any) order = Order::kNearest;
  const size_t taken = call.count == 0 ? found->size() : std::min(found->size(), call.count);
  if (order != Order::kNone) {
    const bool nearest = order == Order::kNearest;
    sort_first(*found, taken, [nearest](const Found& a, const Found& b) {
      if (a.distance == b.distance) return a.place < b.place;
      return nearest ? a.distance < b.distance : a.distance > b.distance;
    });
  }
  found->resize(taken);
}

void reply_found(CommandContext& c, const SearchCall& call, const std::vector<Found>& found) {
  const uint64_t options =
      (call.with_distance ? 1U : 0U) + (call.with_hash ? 1U : 0U) + (call.with_point ? 1U : 0U);
  c.reply.array(found.size());
  for (const Found& one : found) {
    if (options > 0) c.reply.array(options + 1);
    c.reply.bulk(one.member);
    if (call.with_distance) reply_geo_distance(c, one.distance / call.shape.unit);
    if (call.with_hash) c.reply.integer(static_cast<int64_t>(one.score));
    if (call.with_point) reply_geo_point(c, one.point);
  }
}

// Each form has a command that writes and one that only reads.
void run(CommandContext& c, bool by_options, bool by_member) {
  SearchCall call;
  call.by_options = by_options;
  call.by_member = by_member;
  (by_options ? call.stores_to_first : call.may_store) = c.command.has(kWrite);
  const Object* source = c.find_read(c.key(call.source_at()));
  if (!c.expect_type(source, ObjectType::kZset)) return;
  if (call.stores_to_first) call.store_at = 1;
  const size_t options_at = take_fixed(c, source, &call);
  if (options_at == 0 || !take_geo_options(c, options_at, source, &call)) return;
  if (!check_geo_options(c, call)) return;
  std::vector<Found> found;
  if (source != nullptr) {
    found = search(Zset(source->collection()), call);
    choose(call, &found);
  }
  if (call.store_at == 0) return reply_found(c, call, found);
  ZsetBuilder result(c.keyspace().limits().hash_seed);
  for (const Found& one : found) {
    result.set(one.member, call.store_distance ? one.distance / call.shape.unit : one.score);
  }
  store_zset(c, c.key(call.store_at), std::move(result),
             call.by_options ? "geosearchstore" : "georadiusstore");
}

void geosearch_command(CommandContext& c) { run(c, true, false); }
void georadius_command(CommandContext& c) { run(c, false, false); }
void georadiusbymember_command(CommandContext& c) { run(c, false, true); }

constexpr OptionArguments kStoring[] = {{"count", 1}, {"store", 1}, {"storedist", 1}};

constexpr std::string_view kRadiusCost =
    "O(N+log(M)) where N is the number of elements inside the bounding box of the circular area "
    "delimited by center and radius and M is the number of items inside the index.";
constexpr std::string_view kSearchCost =
    "O(N+log(M)) where N is the number of elements in the grid-aligned bounding box area around "
    "the shape provided as the filter and M is the number of items inside the shape";

constexpr CommandSpec kGeoCommands[] = {
    kGeoRows.row(
        "geoadd", -5, kWrite | kDenyOom, {kUpdatesKey}, geoadd_command, "3.2.0",
        "O(log(N)) for each item added, where N is the number of elements in the sorted set.",
        "Add one or more geospatial items in the geospatial index represented using a sorted set",
        "key [NX | XX] [CH] longitude:double latitude:double member [longitude:double "
        "latitude:double member ...]"),
    kGeoRows.row("geodist", -4, kReadonly, {kReadsKey}, geodist_command, "3.2.0", "O(log(N))",
                 "Returns the distance between two members of a geospatial index",
                 "key member1 member2 [M | KM | FT | MI]"),
    kGeoRows.row(
        "geohash", -2, kReadonly, {kReadsKey}, geohash_command, "3.2.0",
        "O(log(N)) for each member requested, where N is the number of elements in the sorted set.",
        "Returns members of a geospatial index as standard geohash strings",
        "key member [member ...]"),
    kGeoRows.row("geopos", -2, kReadonly, {kReadsKey}, geopos_command, "3.2.0",
                 "O(N) where N is the number of members requested.",
                 "Returns longitude and latitude of members of a geospatial index",
                 "key member [member ...]"),
    kGeoRows.row(
        "georadius", -6, kWrite | kDenyOom | kMovableKeys,
        {kReadsKey, KeySpec::option(kKeyOW | kKeyUpdate, "STORE", 6),
         KeySpec::option(kKeyOW | kKeyUpdate, "STOREDIST", 6)},
        georadius_command, "3.2.0", kRadiusCost,
        "Query a sorted set representing a geospatial index to fetch members matching a given "
        "maximum distance from a point",
        "key longitude:double latitude:double radius:double <M | KM | FT | MI> [WITHCOORD] "
        "[WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC] [STORE key] [STOREDIST key]",
        {}, kStoring),
    kGeoRows.row("georadius_ro", -6, kReadonly, {kReadsKey}, georadius_command, "3.2.10",
                 kRadiusCost, "A read-only variant for GEORADIUS",
                 "key longitude:double latitude:double radius:double <M | KM | FT | MI> "
                 "[WITHCOORD] [WITHDIST] [WITHHASH] [COUNT count [ANY]] [ASC | DESC]"),
    kGeoRows.row("georadiusbymember", -5, kWrite | kDenyOom | kMovableKeys,
                 {kReadsKey, KeySpec::option(kKeyOW | kKeyUpdate, "STORE", 5),
                  KeySpec::option(kKeyOW | kKeyUpdate, "STOREDIST", 5)},
                 georadiusbymember_command, "3.2.0", kRadiusCost,
                 "Query a sorted set representing a geospatial index to fetch members matching a "
                 "given maximum distance from a member",
                 "key member radius:double <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
                 "[COUNT count [ANY]] [ASC | DESC] [STORE key] [STOREDIST key]",
                 {}, kStoring),
    kGeoRows.row("georadiusbymember_ro", -5, kReadonly, {kReadsKey}, georadiusbymember_command,
                 "3.2.10", kRadiusCost, "A read-only variant for GEORADIUSBYMEMBER",
                 "key member radius:double <M | KM | FT | MI> [WITHCOORD] [WITHDIST] [WITHHASH] "
                 "[COUNT count [ANY]] [ASC | DESC]"),
    kGeoRows.row(
        "geosearch", -7, kReadonly, {kReadsKey}, geosearch_command, "6.2.0", kSearchCost,
        "Query a sorted set representing a geospatial index to fetch members inside an area of a "
        "box, a circle or a polygon.",
        "key <<FROMMEMBER member | FROMLONLAT longitude:double latitude:double> <BYRADIUS "
        "radius:double <M | KM | FT | MI> | BYBOX width:double height:double <M | KM | FT | MI>> | "
        "BYPOLYGON num-vertices:integer longitude:double latitude:double [longitude:double "
        "latitude:double ...]> [ASC | DESC] [COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]"),
    kGeoRows.row(
        "geosearchstore", -8, kWrite | kDenyOom,
        {kOverwritesKey, KeySpec::range(kKeyRO | kKeyAccess, 2, 2)}, geosearch_command, "6.2.0",
        kSearchCost,
        "Query a sorted set representing a geospatial index to fetch members inside an area of a "
        "box, a circle or a polygon, and store the result in another key.",
        "destination source <<FROMMEMBER member | FROMLONLAT longitude:double latitude:double> "
        "<BYRADIUS radius:double <M | KM | FT | MI> | BYBOX width:double height:double <M | KM | "
        "FT | MI>> | BYPOLYGON num-vertices:integer longitude:double latitude:double "
        "[longitude:double latitude:double ...]> [ASC | DESC] [COUNT count [ANY]] [STOREDIST]"),
};

}  // namespace

std::span<const CommandSpec> geo_commands() { return kGeoCommands; }

}  // namespace holdfast
