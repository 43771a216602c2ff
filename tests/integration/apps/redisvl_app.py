"""RedisVL's indexes, queries and extensions, against the port given. It reads only RESP2."""
import math
import sys

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import MessageHistory, SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import CountQuery, FilterQuery, TextQuery, VectorQuery, VectorRangeQuery
from redisvl.query.filter import Geo, GeoRadius, Num, Tag, Text
from redisvl.redis.utils import array_to_buffer
from redisvl.utils.vectorize import CustomVectorizer

from python_redis_documents import same

URL = f"redis://127.0.0.1:{sys.argv[1]}"
PETS = [("a cat", "house-pet", 4, "13.4,52.5"),
        ("a cat, a cat and a dog", "house-pet", 12, "13.5,52.5"),
        ("a sleeping dog and a cat", "farm", 8, "2.35,48.85"),
        ("a fish", "tank", 0, "-0.1,51.5")]


def embed(text, **_):
    """A stand-in for a model: it counts a few words. The last number keeps a vector from zero."""
    return [float(text.count(word)) for word in ("cat", "dog", "fish")] + [1e-4]


WORDS = {"vectorizer": CustomVectorizer(embed), "redis_url": URL}


def index_and_queries(storage, algorithm):
    index = SearchIndex.from_dict({
        "index": {"name": "pets", "prefix": "pet", "storage_type": storage},
        "fields": [{"name": "text", "type": "text"}, {"name": "kind", "type": "tag"},
                   {"name": "legs", "type": "numeric", "attrs": {"sortable": True}},
                   {"name": "place", "type": "geo"},
                   {"name": "vector", "type": "vector",
                    "attrs": {"dims": 4, "algorithm": algorithm, "distance_metric": "cosine"}}],
    }, redis_url=URL)
    same(index.exists(), False)
    index.create()
    packed = (lambda v: v) if storage == "json" else lambda v: array_to_buffer(v, "float32")
    index.load([{"n": n, "text": text, "kind": kind, "legs": legs, "place": place,
                 "vector": packed(embed(text))}
                for n, (text, kind, legs, place) in enumerate(PETS)], id_field="n")
    same((index.listall(), index.info()["num_docs"]), (["pets"], 4))
    same(index.fetch("3")["kind"], "tank")

    def numbers(query, of=index):
        return [int(one["id"].removeprefix("pet:")) for one in of.query(query)]

    def where(condition):
        return sorted(numbers(FilterQuery(condition, return_fields=["kind"])))

    cat = embed("cat")
    nearest = index.query(VectorQuery(cat, "vector", return_fields=["text"], num_results=3))
    same([one["text"] for one in nearest], [pet[0] for pet in PETS[:3]])
    for one, distance in zip(nearest, [0, 1 - 2 / math.sqrt(5), 1 - math.sqrt(0.5)]):
        assert abs(float(one["vector_distance"]) - distance) < 1e-5, one
    same(numbers(VectorQuery(cat, "vector", filter_expression=Num("legs") > 4)), [1, 2])
    same(numbers(VectorRangeQuery(cat, "vector", distance_threshold=0.2)), [0, 1])
    same(numbers(VectorRangeQuery(cat, "vector", distance_threshold=0.5,
                                  filter_expression=Tag("kind") == "farm")), [2])
    same(where(Tag("kind") == "house-pet"), [0, 1])
    same(where((Tag("kind") != "house-pet") & (Num("legs") >= 1)), [2])
    same(where((Text("text") % "sleep") | (Num("legs") == 0)), [2, 3])
    same(where(Text("text") == "sleeping dog"), [2])
    same(where(Geo("place") == GeoRadius(13.4, 52.5, 50, "km")), [0, 1])
    same(index.query(CountQuery(Tag("kind") == ["farm", "tank"])), 2)
    # With its default list of stop words, RedisVL would download one.
    ranked = numbers(TextQuery("fish dogs", "text", return_fields=["kind"], stopwords=None))
    same((ranked[0], sorted(ranked)), (3, [1, 2, 3]))
    pages = index.paginate(FilterQuery(return_fields=["legs"], sort_by="legs"), page_size=3)
    same([[one["legs"] for one in page] for page in pages], [["0", "4", "8"], ["12"]])

    again = SearchIndex.from_existing("pets", redis_url=URL)
    same(again.schema.index, index.schema.index)
    same({name: field.type for name, field in again.schema.fields.items()},
         {name: field.type for name, field in index.schema.fields.items()})
    vector = again.schema.fields["vector"].attrs
    same((vector.dims, vector.algorithm.lower(), vector.distance_metric), (4, algorithm, "COSINE"))
    same(numbers(VectorQuery(embed("fish"), "vector", num_results=1), again), [3])
    same(index.drop_keys("pet:0"), 1)
    same(index.clear(), 3)
    index.delete()
    same(index.exists(), False)


def semantic_cache():
    def new_cache():
        return SemanticCache("answers", distance_threshold=0.05, ttl=600,
                             filterable_fields=[{"name": "user", "type": "tag"}], **WORDS)

    def answers(prompt, **options):
        return [hit["response"] for hit in cache.check(prompt, num_results=5, **options)]

    cache = new_cache()
    key = cache.store("what does a cat eat?", "mice", metadata={"model": "m"},
                      filters={"user": "ann"})
    cache.store("what does a dog eat?", "bones", filters={"user": "bob"})
    cache = new_cache()  # It compares its schema with that of the index that exists.
    same(answers("food for my cat"), ["mice"])
    same(cache.check("cat")[0]["metadata"], {"model": "m"})
    same(answers("food for my fish"), [])
    same(answers("cat", filter_expression=Tag("user") == "bob"), [])
    cache.update(key, response="tuna")
    same(answers("cat"), ["tuna"])
    cache.drop(keys=[key])
    same(answers("cat"), [])
    cache.delete()


def message_histories():
    def contents(messages):
        return [message["content"] for message in messages]

    for history in (MessageHistory("chat", redis_url=URL),
                    SemanticMessageHistory("recall", distance_threshold=0.1, **WORDS)):
        said = ["my cat is ill", "see a vet", "my dog barks", "walk it"]
        for role, content in zip(["user", "llm"] * 2, said):
            history.add_message({"role": role, "content": content})
        history.add_message({"role": "user", "content": "my cat"}, session_tag="another")
        same(contents(history.get_recent(top_k=3)), said[1:])
        same(contents(history.get_recent(role="llm")), said[1::2])
        if isinstance(history, SemanticMessageHistory):
            same(contents(history.get_relevant("the cat")), said[:1])
        history.drop()
        same(contents(history.messages), said[:3])
        history.delete()


def semantic_router():
    router = SemanticRouter("topics", [
        Route(name="cats", references=["a cat", "a cat, a cat and a dog"], distance_threshold=0.4),
        Route(name="dogs", references=["a dog"], distance_threshold=0.4)], **WORDS)
    match = router("my cat")
    same(match.name, "cats")
    assert abs(match.distance - (1 - 2 / math.sqrt(5)) / 2) < 1e-5, match  # the average of two
    same([one.name for one in router.route_many("cat and dog", max_k=2)], ["cats", "dogs"])
    same(router("my fish").name, None)
    router.add_route_references("dogs", ["a fish"])
    same(router("my fish").name, "dogs")
    same(len(router.get_route_references("dogs")), 2)
    router.remove_route("cats")
    same(router("my cat").name, None)
    router.delete()


if __name__ == "__main__":
    index_and_queries("hash", "flat")
    index_and_queries("json", "hnsw")
    semantic_cache()
    message_histories()
    semantic_router()
    print("redisvl_app.py: ok")
